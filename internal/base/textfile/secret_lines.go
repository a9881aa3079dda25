package textfile

import (
	"errors"
	"strings"
)

// Line is a line of a file with secrets.
type Line struct {
	Number int // from 1
	Text   string
}

// SecretLines returns the lines of saved text that are neither blank nor comments, without the
// space around them. Comments may be in any 8-bit encoding.
func SecretLines(data []byte) ([]Line, error) {
	text, err := Decode(data)
	if err != nil && !errors.Is(err, ErrNotUTF8) {
		return nil, err
	}

	var all, content []Line
	for number, text := range Lines(text) {
		all = append(all, Line{number, text})
		if !strings.HasPrefix(text, "#") {
			content = append(content, Line{number, text})
		}
	}

	// A generated token may begin with "#".
	if len(all) == 1 && !strings.ContainsAny(all[0].Text, " \t") {
		return all, nil
	}
	return content, nil
}
