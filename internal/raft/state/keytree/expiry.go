package keytree

import "strings"

// Each page stores the earliest expiry of its values. Following these expiries from the root leads
// to the key that expires first. A separate index would need a second copy of each name.

// Value is what a tree stores.
type Value interface {
	// Expiry returns the time at which the value expires. 0 means never, as for the zero value.
	Expiry() uint64
}

// Expiry returns the earliest expiry of all values, 0 if none expires. It takes constant time.
func (v *View[V]) Expiry() uint64 {
	if v.root == nil {
		return 0
	}
	return v.root.Expiry()
}

// FirstToExpire returns a copy of the lowest key with the earliest expiry. The view must not be empty.
func (v *View[V]) FirstToExpire() string {
	n := v.root
	for b, ok := n.(*branch); ok; b, ok = n.(*branch) {
		n = b.values[b.firstToExpire()]
	}

	leaf := n.(*page[V])
	return strings.Clone(leaf.key(leaf.firstToExpire()))
}

// Expiry implements Value.
func (p *page[V]) Expiry() uint64 { return p.expiry }

func (p *page[V]) firstToExpire() (i int) {
	for p.values[i].Expiry() != p.expiry {
		i++
	}
	return i
}

// expiryChanged updates the page after the expiry of a value in or below it has changed.
func (p *page[V]) expiryChanged(before, after uint64) {
	if before == p.expiry && earlier(before, after) != after {
		p.postponeExpiry()
	} else {
		p.expiry = earlier(p.expiry, after)
	}
}

// postponeExpiry updates the page after values were removed, or have got a later expiry.
func (p *page[V]) postponeExpiry() {
	var earliest uint64
	for i := 0; i < p.count && earliest != p.expiry; i++ {
		earliest = earlier(earliest, p.values[i].Expiry())
	}
	p.expiry = earliest
}

func earlier(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
