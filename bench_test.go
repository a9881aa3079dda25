package kith_test

import (
	"testing"

	"github.com/kith-go/kith"
)

// BenchmarkHeldContext measures the check in a holder's inner loop, which reads the clock.
func BenchmarkHeldContext(b *testing.B) {
	node, err := kith.Start(b.Context(), kith.Config{Standalone: true})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	held, err := node.Lock("job").Acquire(b.Context())
	if err != nil {
		b.Fatal(err)
	}

	b.ReportAllocs()
	for b.Loop() {
		if err := held.Context().Err(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkStart measures the start and close of a single node.
func BenchmarkStart(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		node, err := kith.Start(b.Context(), kith.Config{Standalone: true})
		if err != nil {
			b.Fatal(err)
		}
		if err := node.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
