package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
)

var (
	// ErrTooLarge is matched by the error for input that exceeds its size limit.
	ErrTooLarge = errors.New("text is too large")

	// ErrNotUTF8 is matched by the error for text in an encoding such as Latin-1; see [Decode].
	ErrNotUTF8 = errors.New("text is not UTF-8")

	// ErrRepeated is matched by the error for a JSON object that has a field twice.
	ErrRepeated = errors.New("repeated JSON field")
)

// Error says where and why a text cannot be read.
type Error struct {
	Path    string // empty if unknown
	Line    int    // from 1; 0 if the error is about the whole text
	Column  int    // in bytes of UTF-8, from 1; 0 if Line is 0
	Problem string // what is wrong
	Hint    string // how to correct it; may be empty
	Err     error  // a sentinel error of this package, an error of encoding/json, or nil
}

// Error returns "path: line 3, column 7: problem: hint", without the parts that are unknown.
func (e *Error) Error() string {
	position := ""
	if e.Line > 0 {
		position = fmt.Sprintf("line %d, column %d", e.Line, e.Column)
	}

	parts := []string{e.Path, position, e.Problem, e.Hint}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ": ")
}

// Unwrap returns e.Err.
func (e *Error) Unwrap() error { return e.Err }

// errorAt returns an error about the byte of text at offset.
func errorAt(text []byte, offset int, problem, hint string, cause error) *Error {
	before := text[:offset]
	return &Error{
		Line:    1 + bytes.Count(before, []byte("\n")),
		Column:  offset - bytes.LastIndexByte(before, '\n'),
		Problem: problem,
		Hint:    hint,
		Err:     cause,
	}
}
