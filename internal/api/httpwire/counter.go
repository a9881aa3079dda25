package httpwire

import (
	"time"

	"github.com/kith-go/kith/kv"
)

// Parameters with which POST /data/{key} adds to the key. Agents that do not know them refuse the request.
const (
	AddParameter     = "add"
	AtMostParameter  = "at-most"
	AtLeastParameter = "at-least"
)

// AddResult is a kv.AddResult in a reply. Counter values are encoded as strings, because many JSON
// parsers keep only 53 bits of a number.
type AddResult struct {
	Sum      int64       `json:"sum,string"`
	Revision kv.Revision `json:"revision"`
	TTLMs    int64       `json:"ttl_ms,omitzero"`
}

// NewAddResult encodes r.
func NewAddResult(r kv.AddResult) AddResult {
	return AddResult{Sum: r.Sum, Revision: r.Revision, TTLMs: r.TTL.Milliseconds()}
}

// Decode reverses NewAddResult.
func (r AddResult) Decode() kv.AddResult {
	return kv.AddResult{Sum: r.Sum, Revision: r.Revision, TTL: time.Duration(r.TTLMs) * time.Millisecond}
}

// Counter is a kv.BoundError in a reply.
type Counter struct {
	Key   string `json:"key"`
	Value int64  `json:"value,string"`
	TTLMs int64  `json:"ttl_ms,omitzero"`
	Bound int64  `json:"bound,string"`
}

// NewCounter encodes e.
func NewCounter(e *kv.BoundError) *Counter {
	return &Counter{Key: e.Key, Value: e.Value, TTLMs: e.TTL.Milliseconds(), Bound: e.Bound}
}

// Decode reverses NewCounter.
func (c *Counter) Decode() *kv.BoundError {
	return &kv.BoundError{Key: c.Key, Value: c.Value, TTL: time.Duration(c.TTLMs) * time.Millisecond, Bound: c.Bound}
}
