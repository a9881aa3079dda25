package statepb

// Stores reports whether x gives its key a value.
func (x *Op) Stores() bool { return x.Kind == Op_SET || x.Kind == Op_ADD }

// InSession returns a copy of x with another session. Both share the value and the bound.
func (x *Op) InSession(session uint64) *Op {
	return &Op{
		Kind: x.Kind, Key: x.Key, Value: x.Value, TtlMs: x.TtlMs, Session: session,
		Delta: x.Delta, Bound: x.Bound, KeepLifetime: x.KeepLifetime,
	}
}
