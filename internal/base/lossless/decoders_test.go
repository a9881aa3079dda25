package lossless_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"testing"
)

type (
	payment struct {
		ID   int64
		Note string `json:",omitempty"`
	}
	// envelope decodes its interface into a concrete type.
	envelope struct{ Body fmt.Stringer }
	// numbers keeps the digits of its numbers.
	numbers map[string]any
	// boxed leaves its interface to the usual decoder.
	boxed struct{ V any }
)

func (p payment) String() string { return p.Note }

func (e *envelope) UnmarshalJSON(data []byte) error {
	var concrete struct{ Body payment }
	err := json.Unmarshal(data, &concrete)
	e.Body = concrete.Body
	return err
}

func (n *numbers) UnmarshalJSON(data []byte) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return d.Decode((*map[string]any)(n))
}

func (b boxed) MarshalJSON() ([]byte, error)     { return json.Marshal(b.V) }
func (b *boxed) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &b.V) }

func TestIntegerIsRefusedOnlyIfItBecomesAFloat(t *testing.T) {
	const id = 1234567890123456800 // the float64 next to it prints the same digits

	wantPrefixes(t, [][2]string{
		{stored(envelope{payment{ID: id}}), `{"Body":{"ID":1234567890123456800}}`},
		{stored(numbers{"id": []int64{id}}), `{"id":[1234567890123456800]}`},
		{stored([]any{float64(id), json.Number("1e30"), big.NewInt(1 << 60)}), `[1234567890123456800,1e30,`},

		{stored([]any{json.Number(fmt.Sprint(int64(id)))}), "v[0] is in an interface"},
		{stored([]any{big.NewInt(id)}), "v[0] is in an interface"},
		{stored(boxed{map[string][]int64{"a": {id}}}), `v.V["a"][0] is in an interface`},
	})
}
