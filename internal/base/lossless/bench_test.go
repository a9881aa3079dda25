package lossless_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/testutil/drawn"
)

// item has about 100 bytes of JSON.
type item[T any] struct {
	ID, Customer string
	Count        int
	Part         T `json:",omitempty"`
}

func newItem[T any](i int, part T) item[T] {
	return item[T]{fmt.Sprintf("order-%010d", i), "a customer with a name of a usual length", i, part}
}

func listOf[T any](part func() T) func(int) []item[T] {
	return func(n int) (all []item[T]) {
		for i := range n {
			all = append(all, newItem(i, part()))
		}
		return all
	}
}

// BenchmarkEncode compares the check of a key and of a state with encoding alone.
func BenchmarkEncode(b *testing.B) {
	benchmark(b, "plain", listOf(func() int { return 1 }))
	benchmark(b, "times", listOf(func() time.Time { return time.Now().UTC() }))
	benchmark(b, "local-times", listOf(func() time.Time { return time.Now().In(time.FixedZone("", 3600)) }))
	benchmark(b, "pointers", listOf(func() *Extra { return &Extra{1} }))
	benchmark(b, "maps", listOf(func() map[string]int { return map[string]int{"a": 1} }))
	benchmark(b, "empty-maps", listOf(func() map[string]int { return map[string]int{} }))
	benchmark(b, "decoders", listOf(func() drawn.Stock { return 1 }))
	benchmark(b, "interfaces", listOf(func() any { return 1 }))
}

func benchmark[T any](b *testing.B, name string, build func(items int) T) {
	for _, items := range []int{1, 100, 10_000} {
		value := build(items)
		run := func(kind string, encode func() error) {
			b.Run(fmt.Sprintf("%s/%d/%s", name, 100*items, kind), func(b *testing.B) {
				for b.Loop() {
					if err := encode(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}

		run("json", func() error { _, err := json.Marshal(value); return err })
		run("key", func() error { _, err := lossless.Encode(0, "value", &value); return err })
		run("state", func() error { _, err := lossless.EncodeState(&value); return err })
	}
}

// BenchmarkKeepUnknown compares the steps of an update with and without a field that its type does not know.
func BenchmarkKeepUnknown(b *testing.B) {
	type known struct{ Tags []string }
	type later struct {
		Tags []string
		Zone string
	}
	const items = 1000

	for name, data := range map[string]string{
		"known":   stored(listOf(func() known { return known{[]string{"a"}} })(items)),
		"unknown": stored(listOf(func() later { return later{[]string{"a"}, "eu"} })(items)),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := reverse[item[known]]([]byte(data)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// reverse does what Update does with a function that reverses a list.
func reverse[T any](data []byte) error {
	list, unknown, err := lossless.Decode[[]T](data)
	if err != nil {
		return err
	}

	slices.Reverse(list)
	next, err := lossless.Encode(0, "value", &list)
	if err == nil && unknown {
		_, err = lossless.KeepUnknown[[]T](data, next.Data)
	}
	return err
}
