package transport

import "slices"

// prefixIndex finds the values that are registered under any prefix of a topic. It needs
// one lookup for each length that occurs, however many prefixes there are.
type prefixIndex[V comparable] struct {
	byPrefix map[string][]V
	ofLength [MaxSubject + 1]int // number of prefixes of each length
	// positions has the index of each value in byPrefix. The usual index, 0, is not stored.
	positions map[prefixValue[V]]int
}

type prefixValue[V comparable] struct {
	prefix string
	value  V
}

// find returns the values under a prefix, and the index of v if it is one of them.
func (x *prefixIndex[V]) find(prefix string, v V) (values []V, i int, found bool) {
	values, i = x.byPrefix[prefix], x.positions[prefixValue[V]{prefix, v}]
	return values, i, len(values) > 0 && values[i] == v
}

// add registers v under a prefix, once. It reports whether v is the first value there.
func (x *prefixIndex[V]) add(prefix string, v V) (first bool) {
	values, _, found := x.find(prefix, v)
	if found {
		return false
	}
	if x.byPrefix == nil {
		x.byPrefix, x.positions = map[string][]V{}, map[prefixValue[V]]int{}
	}
	x.byPrefix[prefix] = append(values, v)
	if first = len(values) == 0; first {
		x.ofLength[len(prefix)]++
	} else {
		x.positions[prefixValue[V]{prefix, v}] = len(values)
	}
	return first
}

// remove removes v from a prefix, and reports whether v was the last value there.
func (x *prefixIndex[V]) remove(prefix string, v V) (last bool) {
	values, i, found := x.find(prefix, v)
	if !found {
		return false
	}

	delete(x.positions, prefixValue[V]{prefix, v})
	end := len(values) - 1
	if i < end {
		values[i] = values[end]
		x.positions[prefixValue[V]{prefix, values[i]}] = i
	}
	if end > 0 {
		x.byPrefix[prefix] = slices.Delete(values, end, end+1)
		return false
	}

	delete(x.byPrefix, prefix)
	x.ofLength[len(prefix)]--
	return true
}

// match appends to dst the values under all prefixes of topic, each once.
func (x *prefixIndex[V]) match(dst []V, topic string) []V {
	for n := range len(topic) + 1 {
		if x.ofLength[n] == 0 {
			continue
		}
		dst = appendMissing(dst, x.byPrefix[topic[:n]])
	}
	return dst
}

// appendMissing appends each element of values that dst does not have. values must have no
// duplicates.
func appendMissing[V comparable](dst, values []V) []V {
	const searchable = 32 // a map is slower for fewer values

	before := dst
	var present map[V]bool
	if len(before) > searchable && len(values) > searchable {
		present = make(map[V]bool, len(before))
		for _, v := range before {
			present[v] = true
		}
	}

	for _, v := range values {
		if present != nil && !present[v] || present == nil && !slices.Contains(before, v) {
			dst = append(dst, v)
		}
	}
	return dst
}
