package peers

import "fmt"

const (
	// MaxPeers, 1,024, is the largest number of peers in a valid list.
	MaxPeers = 1024

	// maxInfoKeys limits the keys of Info, because a cluster counts each key like a peer.
	maxInfoKeys = 1024
	// maxDepth limits the nesting of objects and arrays. The list itself counts as one level.
	maxDepth = 32
)

// tooManyPeers is the fault of a list with more than MaxPeers peers.
var tooManyPeers = Fault{
	Index:   -1,
	Field:   "replicas",
	Problem: "more than 1,024 peers, the limit of a cluster",
	Hint:    "run the other nodes as observers, which are not listed",
}

// checkLimits returns the limit that the list exceeds, and false if there is none.
func (p *Peers) checkLimits() (Fault, bool) {
	switch {
	case p == nil:
		return Fault{}, false
	case len(p.Peers) > MaxPeers:
		return tooManyPeers.at(p.origin.find("replicas")), true
	case len(p.Info) > maxInfoKeys:
		return Fault{Index: -1, Field: "info", Problem: "more than 1,024 keys, the limit"}.at(p.origin.find("info")), true
	}

	fault := Fault{Index: -1}
	text, err := marshal(p)
	switch size, depth := measure(text); {
	case err != nil:
		fault.Problem = fmt.Sprintf("the list cannot be written as JSON: %v", err)
	case depth > maxDepth:
		fault.Problem = fmt.Sprintf("objects and arrays are nested %d deep, and the limit is %d", depth, maxDepth)
	case size > MaxFileSize:
		fault.Problem = "as kith writes it, the list is " + ErrTooLarge.Error()
	}
	return fault, fault.Problem != ""
}

// measure returns the size that compact JSON would have after indenting, and its depth. It computes
// the size, because indenting the text could take memory proportional to its size times its depth.
func measure(text []byte) (size, deepest int) {
	size = len(text) + len("\n")
	newLine := func(depth int) { size += len("\n") + depth*len(indent) }

	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case ':':
			size += len(" ")
		case ',':
			newLine(depth)
		case '{', '[':
			if deepest = max(deepest, depth+1); text[i+1] == '}' || text[i+1] == ']' {
				i++ // an empty object or array stays on one line
			} else {
				depth++
				newLine(depth)
			}
		case '}', ']':
			depth--
			newLine(depth)
		}
	}
	return size, deepest
}
