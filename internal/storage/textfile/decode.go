package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	byteOrderMark = "\ufeff"
	saveAsUTF8    = "save the file as UTF-8"
)

// Decode converts saved text to UTF-8 with "\n" as line end and no byte order mark. It accepts
// UTF-8 and UTF-16 of either byte order, with or without a mark, and the line ends LF, CR LF and
// CR. It does not modify data, but the result may share its memory. Errors are of type [*Error].
//
// Text with bytes that are not UTF-8, as in Latin-1, gives an error that matches [ErrNotUTF8]. In
// that case alone the text is returned too, with those bytes unchanged, so that a caller can
// tolerate them in comments.
func Decode(data []byte) ([]byte, error) {
	if problem := foreignFormat(data); problem != "" {
		return nil, &Error{Problem: problem, Hint: saveAsUTF8 + " plain text"}
	}

	text := data
	if order := utf16Order(data); order != nil {
		var ok bool
		if text, ok = fromUTF16(data, order); !ok {
			text = normalize(text)
			return nil, errorAt(text, len(text), "the UTF-16 text is cut off or damaged", saveAsUTF8, nil)
		}
	}
	text = normalize(text)

	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, errorAt(text, at, "a NUL byte: the data is binary, or mixes UTF-8 and UTF-16", saveAsUTF8, nil)
	}
	if at := invalidUTF8(text); at >= 0 {
		return text, errorAt(text, at, "the text is not UTF-8", saveAsUTF8, ErrNotUTF8)
	}
	return text, nil
}

// foreignFormats lists the first bytes of files that are mistaken for plain text.
var foreignFormats = []struct{ magic, problem string }{
	{"\xff\xfe\x00\x00", "the text is UTF-32"},
	{"\x00\x00\xfe\xff", "the text is UTF-32"},
	{"\x1f\x8b", "the data is compressed with gzip"},
	{"PK\x03\x04", "the data is a ZIP archive or an office document"},
	{`{\rtf`, "the text is rich text (RTF)"},
}

func foreignFormat(data []byte) (problem string) {
	for _, format := range foreignFormats {
		if bytes.HasPrefix(data, []byte(format.magic)) {
			return format.problem
		}
	}
	return ""
}

// utf16Order returns the byte order of UTF-16 text, or nil for other data.
//
// Without a mark it relies on the first character, which is ASCII in every format that kith reads,
// and on the share of zero bytes, so that one stray NUL does not turn UTF-8 into UTF-16.
func utf16Order(data []byte) binary.ByteOrder {
	if len(data) < 2 {
		return nil
	}

	manyZeros := bytes.Count(data, []byte{0}) > len(data)/16
	switch first := string(data[:2]); {
	case first == "\xff\xfe", first[0] != 0 && first[1] == 0 && manyZeros:
		return binary.LittleEndian
	case first == "\xfe\xff", first[0] == 0 && first[1] != 0 && manyZeros:
		return binary.BigEndian
	}
	return nil
}

// fromUTF16 converts data to UTF-8. If data is malformed, it returns the text before the fault.
func fromUTF16(data []byte, order binary.ByteOrder) (text []byte, ok bool) {
	text = make([]byte, 0, len(data)/2)
	for len(data) >= 2 {
		r := rune(order.Uint16(data))
		data = data[2:]

		if utf16.IsSurrogate(r) {
			if len(data) < 2 {
				return text, false
			}
			r = utf16.DecodeRune(r, rune(order.Uint16(data)))
			if r == utf8.RuneError {
				return text, false
			}
			data = data[2:]
		}
		text = utf8.AppendRune(text, r)
	}
	return text, len(data) == 0
}

// normalize converts line ends, and removes byte order marks at the start and the end-of-file
// character of DOS at the end.
func normalize(text []byte) []byte {
	text = bytes.TrimLeft(text, byteOrderMark)
	text = bytes.TrimRight(text, "\x1a")
	if bytes.IndexByte(text, '\r') < 0 {
		return text
	}

	// CR CR LF is a CR LF that was converted twice.
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} {
		text = bytes.ReplaceAll(text, []byte(end), []byte("\n"))
	}
	return text
}

// invalidUTF8 returns the offset of the first byte that is not UTF-8, or -1.
func invalidUTF8(text []byte) int {
	if utf8.Valid(text) {
		return -1
	}

	at := 0
	for {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size <= 1 {
			return at
		}
		at += size
	}
}
