package transport

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestPrefixIndex compares the index with a list of pairs that is searched linearly.
func TestPrefixIndex(t *testing.T) {
	type pair struct {
		prefix string
		value  int
	}
	topic := rapid.StringOfN(rapid.RuneFrom([]rune("ab")), 0, 5, -1)
	value := rapid.IntRange(0, 3)
	rapid.Check(t, func(t *rapid.T) {
		var x prefixIndex[int]
		var model []pair
		hasPrefix := func(prefix string) bool {
			return slices.ContainsFunc(model, func(o pair) bool { return o.prefix == prefix })
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				o := pair{topic.Draw(t, "prefix"), value.Draw(t, "value")}
				want := !hasPrefix(o.prefix)
				if !slices.Contains(model, o) {
					model = append(model, o)
				}
				if first := x.add(o.prefix, o.value); first != want {
					t.Fatalf("add(%v) is %v", o, first)
				}
			},
			"remove": func(t *rapid.T) {
				o := pair{topic.Draw(t, "prefix"), value.Draw(t, "value")}
				was := hasPrefix(o.prefix)
				model = slices.DeleteFunc(model, func(other pair) bool { return other == o })
				if last := x.remove(o.prefix, o.value); last != (was && !hasPrefix(o.prefix)) {
					t.Fatalf("remove(%v) is %v", o, last)
				}
			},
			"match": func(t *rapid.T) {
				topic := topic.Draw(t, "topic")
				var want []int
				for _, o := range model {
					if strings.HasPrefix(topic, o.prefix) && !slices.Contains(want, o.value) {
						want = append(want, o.value)
					}
				}
				got := x.match(nil, topic)
				slices.Sort(got)
				slices.Sort(want)
				if !slices.Equal(got, want) {
					t.Fatalf("%q matches %v, want %v", topic, got, want)
				}
			},
		})
		for _, o := range model {
			x.remove(o.prefix, o.value)
		}
		if len(x.byPrefix) != 0 || len(x.positions) != 0 || x.ofLength != [MaxSubject + 1]int{} {
			t.Fatalf("not empty: %+v", x)
		}
	})
}
