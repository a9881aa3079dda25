package keytree

// node is a page of either kind: a leaf, which has the tree's values, or a branch.
type node interface {
	Value
	len() int
	key(i int) string
	// mutable returns the page if it was created in this epoch, and otherwise a copy.
	mutable(epoch uint64) node
	// split moves all but the first keep keys to a new page.
	split(keep int) node
	// shareWith moves keys to or from the next page, until this page has keep keys.
	shareWith(next node, keep int)
}

// branch is a page whose values are child pages: at least two, all of the same kind. Each child has
// the keys from its own key in the branch up to the next child's key. The first key of a branch
// equals its key in its parent, and is empty in the root.
//
// Functions that change a branch require a mutable branch.
type branch = page[node]

// childFor returns the position of the child to which a key belongs.
func childFor(b *branch, key string) int {
	i, found := b.search(key)
	if found {
		return i
	}
	return max(i-1, 0)
}

func mutableChild(b *branch, i int) node {
	child := b.values[i].mutable(b.epoch)
	b.values[i] = child
	return child
}

// makeRoom moves keys out of the full child i, to which key belongs. b must not be full.
func makeRoom(b *branch, i int, key string) {
	switch {
	case i > 0 && b.values[i-1].len() <= roomyKeys:
		balance(b, i-1)
	case i+1 < b.count && b.values[i+1].len() <= roomyKeys:
		balance(b, i)
	default:
		child, keep := mutableChild(b, i), pageKeys/2
		if key > child.key(pageKeys-1) { // ascending keys, as in a snapshot, leave pages almost full
			keep = pageKeys - 2
		}
		next := child.split(keep)
		b.insert(i+1, next.key(0), next)
	}
}

// balance merges the children i and i+1 if they fit into one page, and otherwise gives each half of
// their keys.
func balance(b *branch, i int) {
	child, next := mutableChild(b, i), mutableChild(b, i+1)
	b.remove(i+1, i+2)

	total := child.len() + next.len()
	if total <= pageKeys {
		child.shareWith(next, total)
		return
	}
	child.shareWith(next, total/2)
	b.insert(i+1, next.key(0), next)
}

// removeLeaf removes the child i. A neighbor takes over its range.
func removeLeaf(b *branch, i int) {
	if i == 0 { // the first key stays
		b.values[0], i = b.values[1], 1
	}
	b.remove(i, i+1)
}
