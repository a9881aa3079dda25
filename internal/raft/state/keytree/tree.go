// Package keytree is the index of the state machine's keys: an ordered map that can be frozen in
// constant time, finds the key that expires first, and costs the garbage collector little.
//
// It is a B+ tree. A page has up to 30 keys, and consists of two objects: the page itself, with the
// values inline, and one string with all names. A frozen copy shares the pages, and the tree copies
// a shared page before changing it.
//
// The branches are pages too, instead of nodes of tidwall/btree. Those nodes share an array after a
// split, which would keep replaced pages in memory with all their values.
package keytree

// Tree maps strings to values. The zero value is empty. Reads may run concurrently with each other
// and with one call of Freeze, but not with changes.
type Tree[V Value] struct {
	View[V]
	epoch uint64 // pages of earlier epochs are shared with frozen copies
}

// View reads a tree. The zero value is empty.
type View[V Value] struct {
	root  node // nil without keys
	count int
}

// Freeze returns a view that does not change with the tree, and may be read at any time.
func (t *Tree[V]) Freeze() View[V] {
	t.epoch++
	return t.View
}

// Len returns the number of keys.
func (v *View[V]) Len() int { return v.count }

// Get returns the key's value, or nil if there is none. It is read-only, and valid until the view
// changes.
func (v *View[V]) Get(key string) *V {
	if v.root == nil {
		return nil
	}

	leaf := v.leafFor(key)
	if i, found := leaf.search(key); found {
		return &leaf.values[i]
	}
	return nil
}

// leafFor returns the leaf to which a key belongs. There must be a root.
func (v *View[V]) leafFor(key string) *page[V] {
	n := v.root
	for b, ok := n.(*branch); ok; b, ok = n.(*branch) {
		n = b.values[childFor(b, key)]
	}
	return n.(*page[V])
}

// Ascend calls fn for the keys that are not below from, in order, until it returns false. The view
// must not change meanwhile. As with Get, the values are read-only, and valid until the view
// changes. A key stays valid, but keeps the names of its page in memory.
func (v *View[V]) Ascend(from string, fn func(key string, value *V) bool) { ascend(v.root, from, fn) }

func ascend[V Value](n node, from string, fn func(string, *V) bool) bool {
	switch p := n.(type) {
	case *branch:
		for _, child := range p.values[childFor(p, from):p.count] {
			if !ascend(child, from, fn) {
				return false
			}
			from = ""
		}
	case *page[V]:
		for i, _ := p.search(from); i < p.count; i++ {
			if !fn(p.key(i), &p.values[i]) {
				return false
			}
		}
	}
	return true
}

// Put calls write with the key's value, which is zero for a new key. write must neither keep the
// pointer nor use the tree. Put does not retain the string.
func (t *Tree[V]) Put(key string, write func(*V)) {
	if t.root == nil {
		t.root = &page[V]{epoch: t.epoch}
	}
	t.root = t.root.mutable(t.epoch)

	if _, _, ok := t.put(t.root, key, write); !ok {
		root := &branch{epoch: t.epoch, expiry: t.root.Expiry()}
		root.insert(0, "", t.root)
		t.root = root
		t.put(root, key, write)
	}
}

// put is Put below a mutable page. It returns the value's expiry before and after the write, or false
// if that page needs room first.
func (t *Tree[V]) put(n node, key string, write func(*V)) (before, after uint64, ok bool) {
	if b, isBranch := n.(*branch); isBranch {
		for {
			i := childFor(b, key)
			if before, after, ok = t.put(mutableChild(b, i), key, write); ok {
				b.expiryChanged(before, after)
				return before, after, true
			}
			if b.count == pageKeys {
				return 0, 0, false
			}
			makeRoom(b, i, key)
		}
	}

	leaf := n.(*page[V])
	i, found := leaf.search(key)
	if !found {
		if leaf.count == pageKeys {
			return 0, 0, false
		}
		var zero V
		leaf.insert(i, key, zero)
		t.count++
	}

	before = leaf.values[i].Expiry()
	write(&leaf.values[i])
	after = leaf.values[i].Expiry()
	leaf.expiryChanged(before, after)
	return before, after, true
}
