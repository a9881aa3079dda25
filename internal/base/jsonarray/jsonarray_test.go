package jsonarray_test

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/quick"

	"github.com/kith-go/kith/internal/base/jsonarray"
)

func TestEqualsMarshalIndent(t *testing.T) {
	type element struct {
		Name    string
		Numbers []int8
	}

	whole := func(elements []element) string {
		text, _ := json.MarshalIndent(elements, "    ", "  ")
		return string(text)
	}
	inParts := func(elements []element) string {
		var text strings.Builder
		w := jsonarray.NewWriter(&text, "    ")
		for _, e := range elements {
			w.Add(e)
		}
		w.Close()
		return text.String()
	}

	if err := quick.CheckEqual(whole, inParts, nil); err != nil {
		t.Error(err)
	}
	if got := inParts(nil); got != "[]" {
		t.Errorf("no elements: got %q", got)
	}
}
