package keytree

import (
	"slices"
	"strings"
)

// Delete removes a key and returns its value, or false if there is none.
func (t *Tree[V]) Delete(key string) (old V, found bool) {
	value := t.Get(key)
	if value == nil {
		return old, false
	}
	old = *value
	t.deleteFromLeaf(key, t.count-1)
	return old, true
}

// DeleteRun removes the first n keys that are not below from. The tree must have that many such
// keys. DeleteRun passes the keys to fn in order, and fn must not use the tree. The values are
// read-only, and stay valid.
//
// It copies only the ends of the run, so deleting many keys takes little memory.
func (t *Tree[V]) DeleteRun(from string, n int, fn func(key string, value *V)) {
	if n == 0 {
		return
	}

	first, target := t.next(from), t.count-n
	for key := first; t.count > target; key = t.next(key) {
		leaf := t.leafFor(key)
		start, _ := leaf.search(key)
		values := leaf.values[start:min(start+t.count-target, leaf.count)]

		// Drop a whole leaf without copying it, unless it is small: the keys and values passed to
		// fn would then keep a mostly empty page in memory.
		if len(values) == leaf.count && leaf.count >= minKeys {
			for i := range values {
				fn(leaf.key(i), &values[i])
			}
		} else {
			values = slices.Clone(values)
			for i := range values {
				fn(strings.Clone(leaf.key(start+i)), &values[i])
			}
		}
		t.deleteFromLeaf(key, target)
	}

	if t.root != nil {
		t.deleteFromLeaf(first, target) // removes nothing, but refills the first leaf
	}
}

// next returns the first key that is not below from, or "" if there is none.
func (t *Tree[V]) next(from string) (first string) {
	t.Ascend(from, func(key string, _ *V) bool {
		first = key
		return false
	})
	return first
}

// deleteFromLeaf removes keys from the given one on, until its leaf ends or the tree has target keys.
func (t *Tree[V]) deleteFromLeaf(key string, target int) {
	t.root = t.without(t.root, key, target)
	if b, ok := t.root.(*branch); ok && b.count == 1 {
		t.root = b.values[0]
	}
}

// without is deleteFromLeaf below a page. It returns the page that replaces it, or nil for a leaf that
// loses all its keys.
func (t *Tree[V]) without(n node, key string, target int) node {
	if leaf, ok := n.(*page[V]); ok {
		start, _ := leaf.search(key)
		end := min(start+t.count-target, leaf.count)
		t.count -= end - start
		if end-start == leaf.count {
			return nil
		}

		leaf = leaf.mutable(t.epoch).(*page[V])
		leaf.remove(start, end)
		leaf.postponeExpiry()
		return leaf
	}

	b := n.mutable(t.epoch).(*branch)
	i := childFor(b, key)
	before := b.values[i].Expiry()
	child := t.without(b.values[i], key, target)
	if child == nil {
		removeLeaf(b, i)
		b.expiryChanged(before, 0)
		return b
	}
	b.values[i] = child
	b.expiryChanged(before, child.Expiry())

	// In the middle of a run, a leaf would be refilled with keys that are about to be deleted.
	if _, isBranch := child.(*branch); child.len() < minKeys && (isBranch || t.count == target) {
		balance(b, max(i-1, 0))
	}
	return b
}
