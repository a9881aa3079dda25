package textfile

import (
	"bytes"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode converts saved text to UTF-8 with "\n" as line end and no byte order mark. It accepts
// UTF-8, UTF-16 with a byte order mark, and the line ends LF, CR LF and CR. It does not modify data,
// but the result may share its memory. Errors are of type [*Error].
//
// Text with bytes that are not UTF-8, as in Latin-1, gives an error that matches [ErrNotUTF8]. Only
// in that case does Decode also return the text, with those bytes unchanged, so that a caller can
// tolerate them in comments.
func Decode(data []byte) ([]byte, error) {
	const problem, hint = "the text is not UTF-8", "save the file as UTF-8 plain text"

	text, isUTF8 := data, utf8.Valid(data)
	if !isUTF8 {
		text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), data) // never fails
	}
	text = normalize(text)

	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, errorAt(text, at, problem, hint, nil)
	}
	if isUTF8 {
		return text, nil
	}

	switch at := bytes.IndexRune(text, utf8.RuneError); {
	case at < 0:
		return text, nil
	case utf8.Valid(text): // the decoder has replaced damaged UTF-16
		return nil, errorAt(text, at, problem, hint, nil)
	default:
		return text, errorAt(text, at, problem, hint, ErrNotUTF8)
	}
}

// normalize converts line ends, and removes byte order marks at the start and the end-of-file
// character of DOS at the end.
func normalize(text []byte) []byte {
	text = bytes.TrimLeft(text, "\ufeff")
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
