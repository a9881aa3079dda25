package transport

import "slices"

// prefixIndex finds the values that are registered under any prefix of a topic. It needs
// one lookup for each length that occurs, however many prefixes there are.
type prefixIndex[V comparable] struct {
	byPrefix map[string][]V
	ofLength [MaxSubject + 1]int // number of prefixes of each length
}

// add registers v under a prefix, once. It reports whether it is the first value there.
func (x *prefixIndex[V]) add(prefix string, v V) (first bool) {
	values := x.byPrefix[prefix]
	if slices.Contains(values, v) {
		return false
	}
	if x.byPrefix == nil {
		x.byPrefix = map[string][]V{}
	}
	x.byPrefix[prefix] = append(values, v)
	if first = len(values) == 0; first {
		x.ofLength[len(prefix)]++
	}
	return first
}

// remove reports whether v was the last value under the prefix.
func (x *prefixIndex[V]) remove(prefix string, v V) (last bool) {
	values := x.byPrefix[prefix]
	i := slices.Index(values, v)
	if i < 0 {
		return false
	}
	if len(values) > 1 {
		x.byPrefix[prefix] = slices.Delete(values, i, i+1)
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

// appendMissing appends those of values, which differ from each other, that dst does not have.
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
