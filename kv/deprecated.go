package kv

import "context"

// Put is the former name of [OpSet].
//
// Deprecated: Use OpSet.
func Put(key string, value []byte, lifetimes ...Lifetime) Op { return OpSet(key, value, lifetimes...) }

// Get is the former name of [OpGet].
//
// Deprecated: Use OpGet.
func Get(key string) Op { return OpGet(key) }

// Delete is the former name of [OpDelete].
//
// Deprecated: Use OpDelete.
func Delete(key string) Op { return OpDelete(key) }

// DeletePrefix is the former name of [OpDeletePrefix].
//
// Deprecated: Use OpDeletePrefix.
func DeletePrefix(prefix string) Op { return OpDeletePrefix(prefix) }

// Fire fires the event with this name.
//
// Deprecated: Use [Store.Event] and [Event.Fire].
func (s *Store) Fire(ctx context.Context, name string, conditions ...Condition) (Revision, error) {
	return s.Event(name).Fire(ctx, conditions...)
}
