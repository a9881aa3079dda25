package clusterkey

import (
	"errors"
	"testing"
)

// TestRotate: nodes that are at most one step of a change of the key apart accept each other, and
// others do not.
func TestRotate(t *testing.T) {
	steps := []Key{New()}
	for want := 1; want <= 3; want++ {
		next, step := steps[len(steps)-1].Rotate()
		if step != want {
			t.Errorf("step %d is called %d", want, step)
		}
		if back, err := Parse(next.Text()); err != nil || back != next {
			t.Errorf("step %d does not survive a key file: %v", step, err)
		}
		steps = append(steps, next)
	}
	if steps[3].IsZero() || len(steps[3].All()) != 1 || steps[3] == steps[0] || steps[3] != steps[2].All()[0] {
		t.Error("the last step does not leave the new key alone")
	}
	for i, a := range steps {
		for j, b := range steps {
			server, _, err := a.TLS()
			if err != nil {
				t.Fatal(err)
			}
			_, client, err := b.TLS()
			if err != nil {
				t.Fatal(err)
			}
			near := i-j <= 1 && j-i <= 1
			if s, c := handshake(t, server, client); near && errors.Join(s, c) != nil || i-j == 3 && s == nil {
				t.Errorf("a server at step %d and a client at step %d: %v, %v", i, j, s, c)
			}
		}
	}
}
