package peerlist

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"

	"github.com/kith-go/kith/peers"
)

// File is a peers file and its content at the node's start. List is nil unless that is valid.
type File struct {
	Path string
	List *peers.Peers
}

// FileRecord keeps a peers file that has missed the changes of a server from undoing them when the
// node restarts without that server (S18). Releases up to 0.9.0 ignore and drop it.
type FileRecord struct {
	// Ignored is the content of the file when the node began to follow only the server. It stays until
	// the node reads the file again.
	Ignored *peers.Peers `json:"ignored,omitempty"`
	// Outdated is that content once the node has found it unchanged. It stays until the file is edited,
	// or has the agreed peers.
	Outdated *peers.Peers `json:"outdated,omitempty"`
}

// IsOutdated reports whether a file with this list, which must not be nil, has missed changes of a
// server and has not been edited since.
func (b Base) IsOutdated(list *peers.Peers) bool {
	return sameContent(b.Outdated, list) || sameContent(b.Ignored, list) && !sameContent(b.Read, list)
}

// sameContent is [Same], but also ignores the order of keys within unknown fields, which formatters
// change. It is false if recorded is nil.
func sameContent(recorded, list *peers.Peers) bool {
	decode := func(text string) (value any) {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&value) // entries has encoded it
		return value
	}
	equal := func(a, b string) bool { return a == b || reflect.DeepEqual(decode(a), decode(b)) }

	return recorded != nil && (Same(recorded, list) || maps.EqualFunc(entries(recorded), entries(list), equal))
}

func (f FileRecord) equal(other FileRecord) bool {
	return sameOrNil(f.Ignored, other.Ignored) && sameOrNil(f.Outdated, other.Outdated)
}

func sameOrNil(a, b *peers.Peers) bool { return a == b || a != nil && b != nil && Same(a, b) }

// Ignore names the file that a node with a server would follow without it. It must be called before
// the first Edit.
func (r *Reconciler) Ignore(file File) { r.ignored = file }

// StandIn names the list of the last run, which Edit gets because the file is not usable. It must be
// called before the first Edit.
func (r *Reconciler) StandIn(list *peers.Peers) { r.standIn = list }

// Outdated returns the peers in which the file differs from the agreed list, if it has not been edited
// since the node has followed a server. It does not block.
func (r *Reconciler) Outdated() []string {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.record.Outdated == nil || r.agreed == nil {
		return nil
	}
	return changedPeers(r.agreed, r.record.Outdated)
}

func changedPeers(a, b *peers.Peers) []string {
	return differing(entries(&peers.Peers{Peers: a.Peers}), entries(&peers.Peers{Peers: b.Peers}))
}

// updateRecord adapts the record to the present lists. It makes an unchanged file the base, in place
// of the server's last answer. mu is held.
func (r *Reconciler) updateRecord() {
	switch was := (Base{Read: r.base, FileRecord: r.record}); {
	case r.edited == nil:
	case r.server != nil:
		if s := r.server.State(); s.Path != "" && s.Path == r.ignored.Path && s.SaveError == "" { // the file is the copy so far
			r.record = FileRecord{Ignored: r.edited}
		} else if was.Ignored == nil {
			r.record = FileRecord{Ignored: r.ignored.List}
		}
	case r.edited == r.standIn:
	case !was.IsOutdated(r.edited):
		r.record = FileRecord{}
	case was.Ignored != nil:
		r.base, r.proposed, r.record = r.edited, nil, FileRecord{Outdated: r.edited}
	case r.agreed != nil && r.agreed.Diff(r.edited).Empty():
		r.record = FileRecord{}
	}
}
