package state

import (
	"iter"
	"strings"

	"github.com/kith-go/kith/internal/raft/state/keytree"
)

// afterAll sorts after every character. Appended to a prefix, it follows all keys with that prefix,
// because keys are UTF-8.
const afterAll = "\xff"

// FrozenKeys are the keys of a machine at one revision. They share memory with the machine, but do
// not change with it. They may be read at any time, also concurrently.
type FrozenKeys struct {
	Revision uint64

	items keytree.View[version]
}

// Keys returns the current keys. It takes constant time, but later writes copy each page that they
// change. Prefer Machine.Range for short reads.
func (m *Machine) Keys() FrozenKeys {
	m.copying.Lock()
	defer m.copying.Unlock()
	return FrozenKeys{Revision: m.revision, items: m.items.Freeze()}
}

// Get returns the key's item, or false if there is none.
func (k FrozenKeys) Get(key string) (Item, bool) { return getItem(&k.items, key) }

// Range returns the keys that begin with prefix and are greater than after, in order.
//
// If delimiter is not empty, the keys that contain it after the prefix are replaced by their
// directories: items without a revision, whose Key ends with the first such delimiter. Each
// directory costs one search, however many keys it has.
func (k FrozenKeys) Range(prefix, delimiter, after string) iter.Seq[Item] {
	return rangeItems(&k.items, prefix, delimiter, after)
}

func rangeItems(items *keytree.View[version], prefix, delimiter, after string) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		for from, more := max(prefix, after), true; more; {
			more = false
			items.Ascend(from, func(key string, v *version) bool {
				if !strings.HasPrefix(key, prefix) {
					return false
				}

				directory, inside := directoryOf(key, prefix, delimiter)
				if !inside {
					return key <= after || yield(v.item(key))
				}

				from, more = directory+afterAll, directory <= after || yield(Item{Key: directory})
				return false
			})
		}
	}
}

// directoryOf returns key up to and including the first delimiter after its prefix, or false if
// there is none.
func directoryOf(key, prefix, delimiter string) (string, bool) {
	if delimiter == "" {
		return "", false
	}
	i := strings.Index(key[len(prefix):], delimiter)
	if i < 0 {
		return "", false
	}
	return key[:len(prefix)+i+len(delimiter)], true
}
