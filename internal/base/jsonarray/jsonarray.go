// Package jsonarray writes an indented JSON array element by element, so that neither the elements
// nor their text need to be in memory at once.
package jsonarray

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
)

// Writer writes one array, as json.MarshalIndent does with two spaces. It is not safe for concurrent
// use.
type Writer struct {
	out     io.Writer
	prefix  string
	text    bytes.Buffer
	options json.Options
	begun   bool
}

// NewWriter returns a writer for an array whose last line begins with prefix. It writes nothing yet.
func NewWriter(out io.Writer, prefix string) *Writer {
	options := json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.WithIndentPrefix(prefix+"  "), jsontext.WithIndent("  "))
	return &Writer{out: out, prefix: prefix, options: options}
}

// SetEscapeHTML says whether <, > and & are escaped in strings. By default they are.
func (w *Writer) SetEscapeHTML(on bool) {
	w.options = json.JoinOptions(w.options, jsontext.EscapeForHTML(on))
}

// Add writes an element. It returns an error if encoding or writing fails.
func (w *Writer) Add(element any) error {
	separator := "[\n"
	if w.begun {
		separator = ",\n"
	}

	w.text.Reset()
	w.text.WriteString(separator + w.prefix + "  ")
	if err := json.MarshalWrite(&w.text, element, w.options); err != nil {
		return err
	}

	w.begun = true
	_, err := w.out.Write(w.text.Bytes())
	return err
}

// Close ends the array, without a line end. It returns the error of the write.
func (w *Writer) Close() error {
	end := "[]"
	if w.begun {
		end = "\n" + w.prefix + "]"
	}
	_, err := io.WriteString(w.out, end)
	return err
}
