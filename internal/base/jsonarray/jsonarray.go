// Package jsonarray writes an indented JSON array element by element, so that neither the elements
// nor their text need to be in memory at once.
package jsonarray

import (
	"bytes"
	"encoding/json"
	"io"
)

// Writer writes one array, as json.MarshalIndent does with two spaces. It is not safe for concurrent
// use.
type Writer struct {
	out     io.Writer
	prefix  string
	text    bytes.Buffer
	encoder *json.Encoder
	begun   bool
}

// NewWriter returns a writer for an array whose last line begins with prefix. It writes nothing yet.
func NewWriter(out io.Writer, prefix string) *Writer {
	w := &Writer{out: out, prefix: prefix}
	w.encoder = json.NewEncoder(&w.text)
	w.encoder.SetIndent(prefix+"  ", "  ")
	return w
}

// SetEscapeHTML works like the same method of [json.Encoder].
func (w *Writer) SetEscapeHTML(on bool) { w.encoder.SetEscapeHTML(on) }

// Add writes an element. It returns an error if encoding or writing fails.
func (w *Writer) Add(element any) error {
	separator := "[\n"
	if w.begun {
		separator = ",\n"
	}

	w.text.Reset()
	w.text.WriteString(separator + w.prefix + "  ")
	if err := w.encoder.Encode(element); err != nil {
		return err
	}

	w.begun = true
	_, err := w.out.Write(bytes.TrimSuffix(w.text.Bytes(), []byte("\n")))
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
