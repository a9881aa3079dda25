package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
)

// canonical returns the same text for values that differ only in spaces, escapes and the order of
// their fields.
func (v FileValue) canonical() string {
	var value any
	d := json.NewDecoder(bytes.NewReader(v.Value))
	d.UseNumber()
	_ = d.Decode(&value) // there may be none

	text, _ := json.Marshal(value)
	return fmt.Sprintf("%q %q %s", v.RequestID, v.Damaged, text)
}

// Changes describes how f differs from the stored journal, one phrase for each change. Removed and
// changed events have their stored numbers.
func (f File) Changes(stored File) (changes []string) {
	if f.Snapshot.canonical() != stored.Snapshot.canonical() {
		changes = append(changes, "changes the snapshot")
	}
	return slices.Concat(changes, listChanges("event", stored.Events, f.Events), listChanges("result", stored.Results, f.Results))
}

func listChanges(noun string, before, after []FileValue) (changes []string) {
	// inOld and inNew count the values that the loop has not passed.
	old, inOld := canonicals(before)
	next, inNew := canonicals(after)
	numbers := make(map[string][]string)

	for i, k := 0, 0; i < len(old) || k < len(next); {
		both := i < len(old) && k < len(next)
		gone := i < len(old) && inOld[old[i]] > inNew[old[i]]
		fresh := k < len(next) && inNew[next[k]] > inOld[next[k]]

		verb, number := "removes", i+1
		switch {
		case both && old[i] == next[k]:
			verb = "keeps"
		case gone && fresh:
			verb = "changes"
		case fresh:
			verb, number = "adds", k+1
		}
		numbers[verb] = append(numbers[verb], strconv.Itoa(number))

		if verb != "adds" {
			inOld[old[i]]--
			i++
		}
		if verb != "removes" {
			inNew[next[k]]--
			k++
		}
	}

	for _, verb := range []string{"removes", "changes", "adds"} {
		if all := numbers[verb]; len(all) == 1 {
			changes = append(changes, fmt.Sprintf("%s %s %s", verb, noun, all[0]))
		} else if len(all) > 1 {
			changes = append(changes, fmt.Sprintf("%s %ss %s", verb, noun, phrase.Some(all)))
		}
	}
	return changes
}

func canonicals(values []FileValue) (texts []string, counts map[string]int) {
	counts = make(map[string]int)
	for _, v := range values {
		text := v.canonical()
		texts = append(texts, text)
		counts[text]++
	}
	return texts, counts
}

// CheckNumbers returns an error if a tool that uses 64-bit floats has damaged a number in the text
// of f. That is the case if a number of the stored journal appears rounded, or as an integer with
// an exponent, which Go refuses.
func (f File) CheckNumbers(text []byte, stored File) error {
	surplus, before := make(map[json.Number]int), stored.numbers()
	for _, n := range f.numbers() {
		surplus[n]++
	}
	for _, n := range before {
		surplus[n]--
	}

	missing := make(map[float64]json.Number) // the first number that rounds to each float
	for _, n := range slices.Backward(before) {
		if float, err := n.Float64(); err == nil && surplus[n] < 0 {
			missing[float] = n
		}
	}

	for end, token := range tokens(text) {
		if n, ok := token.(json.Number); ok && surplus[n] > 0 {
			if float, _ := n.Float64(); missing[float] != "" && isRounded(missing[float].String(), n.String(), float) {
				return fmt.Errorf("line %d: the stored number %s has become %s", lineAt(text, end), missing[float], n)
			}
		}
	}
	return nil
}

func (f File) numbers() (all []json.Number) {
	for _, v := range slices.Concat([]FileValue{f.Snapshot}, f.Events, f.Results) {
		for _, token := range tokens(v.Value) {
			if n, ok := token.(json.Number); ok {
				all = append(all, n)
			}
		}
	}
	return all
}

// isRounded reports whether now is a damaged form of stored. float is closest to both.
func isRounded(stored, now string, float float64) bool {
	const fraction = ".eE"
	if !strings.ContainsAny(stored, fraction) && strings.ContainsAny(now, fraction) {
		return true
	}

	// Tools print a float with the fewest digits, with 17, or as its exact integer.
	shortest := digitsOf(strconv.FormatFloat(float, 'e', -1, 64))
	printed := []string{shortest, digitsOf(strconv.FormatFloat(float, 'e', 16, 64)), digitsOf(strconv.FormatFloat(float, 'f', 0, 64))}
	wasFloat := strings.ContainsAny(stored, fraction) && digitsOf(stored) == shortest
	return !wasFloat && digitsOf(now) != digitsOf(stored) && slices.Contains(printed, digitsOf(now))
}

// digitsOf returns the significant digits of a number.
func digitsOf(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
