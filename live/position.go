package live

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/kith-go/kith/kv"
)

// position is the point after a record, in the order of all records of a hub. It counts down within
// a write, so the revision alone gives the end of a write.
type position struct {
	revision  kv.Revision
	remaining uint16 // records of the same write that follow
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.revision, other.revision), cmp.Compare(other.remaining, p.remaining))
}

// The ID of an event is "REVISION-REMAINING-SCOPE". Browsers keep IDs across deploys.
//
// A position means nothing in another cluster or hub. Nor does it help a page whose topics have
// changed, because the page lacks their state. So the scope is a hash of the cluster's ID, the hub's
// key and the stream's topics.

// newScope returns the scope of a stream with these sorted topics.
func newScope(cluster, key string, topics []string) string {
	b := appendText(appendText(nil, cluster), key)
	for _, topic := range topics {
		b = appendText(b, topic)
	}

	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// appendPosition appends the part of an ID before the scope, which is the same for all streams.
func appendPosition(b []byte, p position) []byte {
	b = append(strconv.AppendUint(b, uint64(p.revision), 10), '-')
	return append(strconv.AppendUint(b, uint64(p.remaining), 10), '-')
}

// parseID returns the position in an ID. It reports false if the ID is malformed or has another scope.
func parseID(id, scope string) (position, bool) {
	numbers, ok := strings.CutSuffix(id, "-"+scope)
	if !ok {
		return position{}, false
	}

	first, second, _ := strings.Cut(numbers, "-")
	revision, err := strconv.ParseUint(first, 10, 64)
	if err != nil {
		return position{}, false
	}
	remaining, err := strconv.ParseUint(second, 10, 16)
	if err != nil {
		return position{}, false
	}
	return position{revision: kv.Revision(revision), remaining: uint16(remaining)}, true
}
