package lossless_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"testing"

	"github.com/kith-go/kith/internal/base/lossless"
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

func TestPartsThatOnlyTheReceiverDecodes(t *testing.T) {
	type private struct {
		Name   string
		Secret Secret `json:",omitzero"`
	}
	type reply struct {
		*private
		Body fmt.Stringer `json:",omitempty"`
		N    int
	}
	sent := func(r reply) string { return encoded(lossless.Sent, r) }

	wantPrefixes(t, [][2]string{
		{sent(reply{private: &private{Name: "\ufffd"}, N: 1}), "{\"Name\":\"\ufffd\",\"N\":1}"},
		{encoded(lossless.Sent, struct{ *base }{&base{1}}), `{"ID":1}`},
		{sent(reply{Body: payment{ID: 1<<53 + 1}}), `{"Body":{"ID":9007199254740993},"N":0}`},

		{sent(reply{private: &private{Name: "\xff"}}), "v.Name is not valid UTF-8"},
		{sent(reply{private: &private{Secret: Secret{"x"}}}), "v.private.Secret has only unexported fields"},
		{sent(reply{Body: payment{Note: "\xff"}}), "v.Body.Note is not valid UTF-8"},
		{encoded(lossless.Sent, map[level]string{1: "\xff"}), `v["level 1"] is not valid UTF-8`},
		{encoded(lossless.Sent, map[level]Secret{1: {"x"}}), `v["level 1"] has only unexported fields`},
	})
}

func TestDecoderThatPanicsRefusesTheValue(t *testing.T) {
	type amount struct{ *big.Int }

	wantPrefixes(t, [][2]string{
		{stored(amount{big.NewInt(1)}), "v.Int cannot be decoded from its JSON: a method for decoding panics"},
	})
}
