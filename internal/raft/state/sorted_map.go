package state

import (
	"cmp"

	"github.com/tidwall/btree"
)

// A sortedMap is a [btree.Map]. The interface hides that generic type. Otherwise the compiler would
// compile all its methods again in each package that can reach a Machine, including users'
// programs. That would be a fifth of the size of kith's compiled packages.
type sortedMap[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (value V, found bool)
	Set(key K, value V) (old V, replaced bool)
	Delete(key K) (old V, found bool)
	Min() (key K, value V, found bool)
	Max() (key K, value V, found bool)
	Scan(yield func(K, V) bool)
	Ascend(from K, yield func(K, V) bool)

	// clone returns a copy, which shares the memory that neither map changes.
	clone() sortedMap[K, V]
}

func newSortedMap[K cmp.Ordered, V any]() sortedMap[K, V] { return tree[K, V]{new(btree.Map[K, V])} }

type tree[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (t tree[K, V]) clone() sortedMap[K, V] { return tree[K, V]{t.Copy()} }
