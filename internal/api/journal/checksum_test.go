package journal

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

func sumOf(k resultKind, results string) (sum checksum) {
	for result := range strings.FieldsSeq(results) {
		sum = k.add(sum, []byte(result))
	}
	return sum
}

// TestStoredChecksums: later releases compare these lines.
func TestStoredChecksums(t *testing.T) {
	for kind, want := range map[resultKind]string{
		exactResults:     "7\n \t \t \t   \t    \t ",
		unorderedResults: "7\n\t \t\t\t\t\t  \t\t \t \t\t",
	} {
		record := sumOf(kind, `{"Seat":"12A"} [1,2]`).appendTo([]byte("7"))
		if string(record) != want || len(eventsOf([][]byte{record})) != 1 {
			t.Errorf("kind %d: got %q", kind, record)
		}
	}
}

func TestChecksumsOfOtherResults(t *testing.T) {
	for _, c := range []struct {
		first, second    string
		exact, unordered bool // whether they differ
	}{
		{`1 2`, `1 2`, false, false},
		{`"M\ufffdller"`, "\"M\ufffdller\"", false, false},
		{`[1,2]`, `[2,1]`, true, false},
		{`1 2`, `2 1`, true, true},
		{`1 23`, `12 3`, true, true},
		{`[1,4]`, `[2,3]`, true, true},
		{`[0,3]`, `[1,2]`, true, true},
	} {
		for kind, want := range map[resultKind]bool{exactResults: c.exact, unorderedResults: c.unordered} {
			if record := sumOf(kind, c.first).appendTo(nil); sumOf(kind, c.second).contradicts(record) != want {
				t.Errorf("kind %d: %s and %s: want a difference: %v", kind, c.first, c.second, want)
			}
		}
	}

	for _, record := range []string{"", "7", "7\n", "7\n ", "7" + strings.Repeat(" ", 20), "7\n\"fourteen bytes\""} {
		if checksum(1).contradicts([]byte(record)) {
			t.Errorf("%q has no checksum", record)
		}
	}
}

func TestResultKinds(t *testing.T) {
	for result, want := range map[reflect.Type]resultKind{
		nil:                                      noResults,
		reflect.TypeFor[struct{}]():              noResults,
		reflect.TypeFor[map[string]*time.Time](): exactResults,
		reflect.TypeFor[[]struct{ Raw json.RawMessage }](): unorderedResults,
	} {
		if got := resultKindOf(result); got != want {
			t.Errorf("%v: got %d, want %d", result, got, want)
		}
	}
}
