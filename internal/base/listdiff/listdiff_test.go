package listdiff

import (
	"strings"
	"testing"
)

// entriesOf parses words such as "alpha:6000".
func entriesOf(text string) Entries {
	all := make(Entries)
	for word := range strings.FieldsSeq(text) {
		name, port, _ := strings.Cut(word, ":")
		all[name] = []Field{{"port", port}}
	}
	return all
}

func TestDescribe(t *testing.T) {
	for odd, want := range map[string]string{
		"a:1 b:1 c:1 d:1":     "",
		"a:1 c:1 d:1":         "lacks b",
		"a:1 b:1 c:1 d:1 e:1": "also lists e",
		"a:1 b:2 c:1 x:1":     "lacks d, also lists x and has port 2 instead of 1 for b",
		"a:1 b c:1 d:1":       "has port none instead of 1 for b",
		"a:2 b:2 c:2 d:2": "has port 2 instead of 1 for a, has port 2 instead of 1 for b, has port 2 instead of 1 for c " +
			"and differs in 1 more field",
	} {
		if got := Describe(entriesOf(odd), entriesOf("a:1 b:1 c:1 d:1")); got != want {
			t.Errorf("%s: got %q, want %q", odd, got, want)
		}
	}
}
