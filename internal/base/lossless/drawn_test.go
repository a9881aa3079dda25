package lossless

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/kith-go/kith/internal/testutil/drawn"
)

// TestDrawnTypes: a value is refused, or plain encoding/json reads it back equal. A harmless value is
// never refused.
func TestDrawnTypes(t *testing.T) {
	accepted, refused := 0, 0
	for seed := range uint64(600) {
		source := drawn.New(seed)
		source.Harmless = seed%3 == 0
		drawnType := source.Type(4)

		for _, rule := range []Rule{0, 0, ByPointer | KnownOnly | living, ByPointer | KnownOnly | living} {
			value, decoded := reflect.New(drawnType), reflect.New(drawnType).Interface()
			source.Fill(value.Interface())
			want, shares := drawn.Describe(value.Interface())

			e, err := encodeValue(rule, "value", value)
			if err != nil || len(e.losses) > 0 {
				if refused++; source.Harmless {
					t.Fatalf("seed %d: %v\n%s\nis refused: %v %v", seed, drawnType, want, err, e.losses)
				}
				continue
			}

			accepted++
			err = json.Unmarshal(e.data, decoded)
			if got, _ := drawn.Describe(decoded); err != nil || got != want || shares && rule&living != 0 {
				t.Fatalf("seed %d, rule %b: %v\n%s\nis stored as\n%s\nand comes back as\n%s\nerror %v, shares %t", seed, rule, drawnType, want, e.data, got, err, shares)
			}
		}
	}
	if refused < 100 || accepted < 1500 {
		t.Errorf("%d values were accepted, and %d refused", accepted, refused)
	}
}
