package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// CheckJSON checks that a decoded text is one JSON value in which no object has a field twice;
// encoding/json would silently keep the last. Errors are of type [*Error], and errors about repeated
// fields match [ErrRepeated].
//
// Names that differ only in case count as repeated, because encoding/json matches them to the same
// field of a struct. For objects that are decoded into maps, list the fields that hold these objects
// in caseSensitive. At any depth below those fields, only identical names count as repeated.
func CheckJSON(text []byte, caseSensitive ...string) error {
	if err := CheckJSONSyntax(text); err != nil {
		return err
	}

	s := fieldScanner{text: text, caseSensitive: caseSensitive}
	return s.scan()
}

// CheckJSONSyntax checks that a decoded text is one JSON value. Errors are of type [*Error] and
// name common mistakes, such as comments, a trailing comma and typographic quotes.
func CheckJSONSyntax(text []byte) error {
	if json.Valid(text) {
		return nil
	}

	err := json.Unmarshal(text, new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return errorAt(text, 0, "the text is empty", "", err)
	case !ok:
		return errorAt(text, 0, err.Error(), "", err)
	case beginsJSON(text):
		return errorAt(text, len(text), "the text ends in the middle", "it was cut off, or is still being written", err)
	}

	at := offendingByte(text, syntax)
	problem, hint := explainSyntax(text, at, syntax)
	return errorAt(text, at, "not JSON: "+problem, hint, err)
}

// CheckJSONStart checks that the first bytes of a file, as they were saved, can begin one JSON value.
// It returns the same errors as [Decode] and [CheckJSONSyntax].
func CheckJSONStart(data []byte) error {
	const longestCut = 3 // bytes of an incomplete character

	text, err := Decode(data)
	for cut := 1; err != nil && cut <= min(longestCut, len(data)); cut++ {
		if shorter, problem := Decode(data[:len(data)-cut]); problem == nil {
			text, err = shorter, nil
		}
	}
	if err != nil || beginsJSON(text) {
		return err
	}
	return CheckJSONSyntax(text)
}

// beginsJSON reports whether text is one JSON value, or more input could make it one.
func beginsJSON(text []byte) bool {
	err := json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage))
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || err == nil && json.Valid(text)
}

// offendingByte returns the offset of the first byte that makes text invalid JSON. syntax.Offset can
// point past it, to the end of its character or of its escape sequence.
func offendingByte(text []byte, syntax *json.SyntaxError) int {
	at := min(int(syntax.Offset), len(text)-1)
	for !beginsJSON(text[:at]) {
		at--
	}
	return at
}

// explainSyntax describes the offending character at text[at].
func explainSyntax(text []byte, at int, syntax *json.SyntaxError) (problem, hint string) {
	r, _ := utf8.DecodeRune(text[at:])
	before := bytes.TrimSpace(text[:at])
	problem = syntax.Error()

	switch {
	case confusable(r) != "":
		return confusable(r), "retype it in a plain text editor"
	case r >= utf8.RuneSelf:
		return fmt.Sprintf("unexpected character %U", r), ""
	case r == '/' || r == '#':
		return problem, "JSON has no comments"
	case r == '\'':
		return problem, "JSON needs double quotes"
	case r == '<' && len(before) == 0:
		return problem, "it looks like HTML or XML"
	case (r == ']' || r == '}') && bytes.HasSuffix(before, []byte(",")):
		return problem, "remove the last comma"
	case (r == '{' || r == '[') && json.Valid(before):
		return problem, "only one JSON value is allowed"
	}

	// A typographic closing quote does not end its string, so the error comes later in the line.
	line := text[bytes.LastIndexByte(text[:at], '\n')+1 : at]
	if i := bytes.LastIndexAny(line, "“”„"); i >= 0 {
		hint = "the line has " + Confusable(string(line[i:]))
	}
	return problem, hint
}

// fieldScanner finds repeated fields in valid JSON.
type fieldScanner struct {
	text          []byte
	caseSensitive []string
	open          []object // the objects around the current position
}

// object is a JSON object whose end has not been reached.
type object struct {
	exact   bool           // its names are compared without folding
	current string         // the name of the field that is being read
	seen    map[string]int // offsets of its names
}

func (s *fieldScanner) scan() error {
	lastString := 0
	for at := 0; at < len(s.text); at++ {
		switch s.text[at] {
		case '"':
			lastString, at = at, closingQuote(s.text, at)
		case '{':
			s.open = append(s.open, object{exact: s.inCaseSensitiveField(), seen: map[string]int{}})
		case '}':
			s.open = s.open[:len(s.open)-1]
		case ':':
			if err := s.addField(lastString); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *fieldScanner) inCaseSensitiveField() bool {
	if len(s.open) == 0 {
		return false
	}

	parent := s.open[len(s.open)-1]
	return parent.exact || slices.ContainsFunc(s.caseSensitive, func(name string) bool {
		return strings.EqualFold(name, parent.current)
	})
}

// addField records the name at offset in the innermost object.
func (s *fieldScanner) addField(offset int) error {
	o := &s.open[len(s.open)-1]
	o.current = stringAt(s.text, offset)

	key := o.current
	if !o.exact {
		key = strings.Map(foldRune, key)
	}
	first, repeated := o.seen[key]
	if !repeated {
		o.seen[key] = offset
		return nil
	}

	problem := fmt.Sprintf("field %.64q is repeated", o.current)
	if earlier := stringAt(s.text, first); earlier != o.current {
		problem = fmt.Sprintf("field %.64q is repeated as %.64q", earlier, o.current)
	}
	hint := fmt.Sprintf("the first is in line %d; keep one", 1+bytes.Count(s.text[:first], []byte("\n")))
	return errorAt(s.text, offset, problem, hint, ErrRepeated)
}

// closingQuote returns the offset of the quote that ends the valid JSON string at start.
func closingQuote(text []byte, start int) int {
	at := start + 1
	for text[at] != '"' {
		if text[at] == '\\' {
			at++
		}
		at++
	}
	return at
}

// stringAt returns the value of the valid JSON string at start.
func stringAt(text []byte, start int) string {
	var s string
	_ = json.Unmarshal(text[start:closingQuote(text, start)+1], &s) // the syntax has been checked
	return s
}

// foldRune returns the smallest rune that equals r under simple case folding, as encoding/json does.
func foldRune(r rune) rune {
	smallest := r
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		smallest = min(smallest, other)
	}
	return smallest
}
