package kv_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/kith-go/kith/kv"
)

func TestAddSaysWhatSurroundsTheNumber(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	for value, want := range map[string]string{
		"57\n":     "newline",
		"-57\r\n":  "newline",
		" 57":      "white space",
		"\ufeff57": "another character",
		`"57"`:     "in quotes",
		"57 items": "",
		"text\n":   "",
	} {
		must(s.Set(ctx, "n", []byte(value)))
		_, direct := s.Add(ctx, "n", 1)
		_, inElse := s.Commit(ctx, kv.Txn().If(kv.IfAbsent().Of("n")).Else(kv.OpAdd("other", 1), kv.OpAdd("n", 1)))

		for _, err := range []error{direct, inElse} {
			if !errors.Is(err, kv.ErrInvalid) {
				t.Fatalf("%q: %v", value, err)
			}
			_, hint, _ := strings.Cut(err.Error(), `the number in "n"`)
			if !strings.Contains(hint, want) || (hint == "") != (want == "") || strings.Contains(err.Error(), "57") {
				t.Errorf("%q: got %v, want %q", value, err, want)
			}
		}
	}
}
