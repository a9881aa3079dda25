// Package savedforms gives tests the forms in which editors and shells save a text.
package savedforms

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Form is one way to save a text.
type Form struct {
	Name string // suitable as the name of a subtest
	Data []byte
}

// All returns text, whose lines end with "\n", in each encoding and with each line end that package
// textfile accepts, and with space around it. A reader must give the same result for all of them.
func All(text string) []Form {
	const mark = "\ufeff"
	crlf := strings.ReplaceAll(text, "\n", "\r\n")

	return []Form{
		{"plain", []byte(text)},
		{"no final line end", []byte(strings.TrimRight(text, "\n"))},
		{"CR LF", []byte(crlf)},
		{"CR", []byte(strings.ReplaceAll(text, "\n", "\r"))},
		{"surrounding space", []byte("\n \t\n" + text + " \t\n\n")},
		{"UTF-8 with mark", []byte(mark + crlf)},
		{"UTF-16LE with mark", encode(mark+crlf, binary.LittleEndian)},
		{"UTF-16BE with mark", encode(mark+text, binary.BigEndian)},
	}
}

func encode(text string, order binary.AppendByteOrder) []byte {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}
