package kv

// OpSet is [OpSet] for a key of the view. If the value cannot be encoded, Commit fails with
// ErrInvalid.
func (v *View[T]) OpSet(key string, value T, lifetimes ...Lifetime) Op {
	data, err := v.encode(key, value, nil)
	op := OpSet(v.prefix+key, data, lifetimes...)
	if err != nil {
		op.err = err
	}
	return op
}

// OpDelete is [OpDelete] for a key of the view.
func (v *View[T]) OpDelete(key string) Op { return OpDelete(v.prefix + key) }

// OpGet is [OpGet] for a key of the view. Pass its result to [View.Value].
func (v *View[T]) OpGet(key string) Op { return OpGet(v.prefix + key) }

// Value decodes the result of [View.OpGet] for this key. Errors are ErrNotFound and a *DecodeError.
func (v *View[T]) Value(key string, result OpResult) (value T, err error) {
	if !result.Found {
		return value, notDone("get", v.prefix+key, ErrNotFound)
	}
	return v.decode("get", &Entry{Key: v.prefix + key, Value: result.Value, Revision: result.Revision})
}

// IfAbsent holds if the view has no such key.
func (v *View[T]) IfAbsent(key string) Condition { return IfAbsent().Of(v.prefix + key) }

// IfExists holds if the view has the key.
func (v *View[T]) IfExists(key string) Condition { return IfExists().Of(v.prefix + key) }

// IfRevision holds if the view's key is at revision r, or if r is 0 and there is no such key.
func (v *View[T]) IfRevision(key string, r Revision) Condition {
	return IfRevision(r).Of(v.prefix + key)
}
