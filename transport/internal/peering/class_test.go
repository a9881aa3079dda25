package peering

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/transport"
)

// step delivers one batch, and reports whether there was one.
func step(t *rapid.T, from, to *end) bool {
	batch := from.Next()
	for _, m := range batch {
		if err := to.put(m.Frame[Headroom:], m.Body, m.Two); err != nil {
			t.Fatal(err)
		}
	}
	from.Done(batch)
	return len(batch) > 0
}

// Packets of all classes arrive whole, only bulk packets are overtaken, and a flush ends when the
// packets before it have arrived.
func TestClasses(outer *testing.T) {
	rapid.Check(outer, func(t *rapid.T) {
		alpha, bravo := connect(outer)
		alpha.out.part = LargeBody

		var classes []transport.Class
		var bodies [][]byte
		flushes := map[<-chan struct{}]int{} // the number of packets before each
		missing := map[int]bool{}

		advance := func() bool {
			more := step(t, alpha, bravo)
			for _, p := range bravo.packets {
				i := int(p.Head[0])
				if !missing[i] || !bytes.Equal(p.Body, bodies[i]) {
					t.Fatalf("packet %d arrives twice or changed", i)
				}
				delete(missing, i)
				for j := range missing {
					if j < i && (classes[j] != transport.Bulk || classes[i] == transport.Bulk) {
						t.Fatalf("packet %d overtakes packet %d", i, j)
					}
				}
			}
			bravo.packets = nil

			more = step(t, bravo, alpha) || more
			for done, before := range flushes {
				select {
				case <-done:
					delete(flushes, done)
					for j := range missing {
						if j < before {
							t.Fatalf("a flush ends before packet %d", j)
						}
					}
				default:
				}
			}
			return more
		}

		for i := range 20 {
			class := transport.Class(rapid.IntRange(0, int(transport.Bulk)).Draw(t, "class"))
			size := rapid.SampledFrom([]int{1, LargeBody - 1, LargeBody, 3*LargeBody + 1}).Draw(t, "size")
			body := bytes.Repeat([]byte{byte(i + 1)}, size)
			classes, bodies, missing[i] = append(classes, class), append(bodies, bytes.Clone(body)), true
			if err := alpha.SendClass(class, transport.Packet{Head: []byte{byte(i)}, Body: body}); err != nil {
				t.Fatal(err)
			}
			if class == transport.Ordinary {
				clear(body)
			}

			if rapid.Bool().Draw(t, "flush") {
				flushes[alpha.Flush()] = i + 1
			}
			if rapid.Bool().Draw(t, "advance") {
				advance()
			}
		}

		for advance() {
		}
		if len(missing) > 0 || len(flushes) > 0 || alpha.Backlog() != 0 {
			t.Fatalf("%d packets, %d flushes and %d bytes remain", len(missing), len(flushes), alpha.Backlog())
		}
	})
}
