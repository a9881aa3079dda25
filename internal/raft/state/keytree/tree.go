// Package keytree is the index of the state machine's keys: an ordered map that can be frozen in
// constant time, and that costs the garbage collector little.
//
// It is a B+ tree. A page has up to 30 keys in two objects: itself, with the values inline, and one
// string with all names. A frozen copy shares the pages, and the tree copies each before it changes it.
//
// The branches are pages, too, because the nodes of tidwall/btree share an array after a split. That
// would keep replaced pages in memory, with all their values.
package keytree

// Tree maps strings to values. The zero value is empty. Reads may run concurrently with each other
// and with one call of Freeze, but not with changes.
type Tree[V any] struct {
	View[V]
	epoch uint64 // pages of earlier epochs are shared with frozen copies
}

// View reads a tree. The zero value is empty.
type View[V any] struct {
	root  node // nil before the first key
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

	n := v.root
	for b, ok := n.(*branch); ok; b, ok = n.(*branch) {
		n = b.values[childFor(b, key)]
	}

	leaf := n.(*page[V])
	if i, found := leaf.search(key); found {
		return &leaf.values[i]
	}
	return nil
}

// Ascend calls fn for the keys that are not below from, in order, until it returns false. The view
// must not change meanwhile. Values are as those of Get. A key stays valid, but keeps the names of
// its page in memory.
func (v *View[V]) Ascend(from string, fn func(key string, value *V) bool) { ascend(v.root, from, fn) }

func ascend[V any](n node, from string, fn func(string, *V) bool) bool {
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

// Put returns the key's value for writing, until the next change or Freeze. It adds a missing key
// with the zero value. It does not retain the string.
func (t *Tree[V]) Put(key string) *V {
	if t.root == nil {
		t.root = &page[V]{epoch: t.epoch}
	}
	t.root = t.root.mutable(t.epoch)

	value := t.put(t.root, key)
	if value == nil {
		root := &branch{epoch: t.epoch}
		root.insert(0, "", t.root)
		t.root, value = root, t.put(root, key)
	}
	return value
}

// put is Put below a mutable page. It returns nil if that page needs room first.
func (t *Tree[V]) put(n node, key string) *V {
	if b, ok := n.(*branch); ok {
		for {
			i := childFor(b, key)
			if value := t.put(mutableChild(b, i), key); value != nil || b.count == pageKeys {
				return value
			}
			makeRoom(b, i, key)
		}
	}

	leaf := n.(*page[V])
	i, found := leaf.search(key)
	if !found {
		if leaf.count == pageKeys {
			return nil
		}
		var zero V
		leaf.insert(i, key, zero)
		t.count++
	}
	return &leaf.values[i]
}

// Delete removes a key and returns its value, or false if there is none.
func (t *Tree[V]) Delete(key string) (old V, found bool) {
	value := t.Get(key)
	if value == nil {
		return old, false
	}
	old = *value
	t.deleteFromLeaf(key, 1)
	return old, true
}

// DeleteRun removes the first n keys that are not below from, a page at a time. They must exist.
func (t *Tree[V]) DeleteRun(from string, n int) {
	for left := t.count - n; t.count > left; {
		t.Ascend(from, func(key string, _ *V) bool {
			from = key
			return false
		})
		t.deleteFromLeaf(from, t.count-left)
	}
}

// deleteFromLeaf removes a key that exists and those after it in its leaf, up to limit in all.
func (t *Tree[V]) deleteFromLeaf(key string, limit int) {
	t.root = t.root.mutable(t.epoch)
	t.delete(t.root, key, limit)
	if b, ok := t.root.(*branch); ok && b.count == 1 {
		t.root = b.values[0]
	}
}

// delete is deleteFromLeaf below a mutable page.
func (t *Tree[V]) delete(n node, key string, limit int) {
	switch p := n.(type) {
	case *branch:
		i := childFor(p, key)
		child := mutableChild(p, i)
		t.delete(child, key, limit)
		if child.len() < minKeys {
			balance(p, max(i-1, 0))
		}
	case *page[V]:
		i, _ := p.search(key)
		end := min(i+limit, p.count)
		p.remove(i, end)
		t.count -= end - i
	}
}
