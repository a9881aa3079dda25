package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
)

// MaxTags limits the size of all tags together, encoded as a JSON object. Gossip carries
// them in every packet about the member.
const MaxTags = 400

// tagsInterval is the least time between two announcements of tags. Gossip sends the newest news
// first, so frequent announcements would delay reports of failures.
const tagsInterval = time.Second

// ValidateTags checks tags as Start does. The error is ErrTooLarge.
func ValidateTags(tags map[string]string) error {
	if text, err := json.Marshal(tags); err != nil || len(text) > MaxTags {
		return fmt.Errorf("%w: as JSON the tags take %d bytes (limit %d)", ErrTooLarge, len(text), MaxTags)
	}
	return nil
}

// SetTags replaces this node's tags with a copy of tags. It does not block. This node's view has the
// new tags at once. The node announces its latest tags once a second at most.
//
// The tag "zone" keeps its value from Start, even if tags omits it. Another value is an error. The
// other errors are [ErrTooLarge], and [ErrClosed] before Start and from Leave or Close on. After an
// error the tags are unchanged.
func (g *Gossip) SetTags(tags map[string]string) error {
	if !g.started.Load() || g.leaving.Load() || g.ctx.Err() != nil {
		return ErrClosed
	}
	tags, err := keepZone(tags, g.self.Tags)
	if err != nil {
		return err
	}
	if err := g.checkSize(tags); err != nil {
		return err
	}

	g.tags.set(tags)
	wakeup.Signal(g.tags.changed)

	g.failures.mu.Lock()
	defer g.failures.mu.Unlock()
	self, _ := g.members.get(g.self.Name)
	g.show(self)
	return nil
}

// SetMessagePort announces a port in place of Self.MessagePort; 0 restores Self.MessagePort. It does
// not block.
func (g *Gossip) SetMessagePort(port uint16) {
	g.tags.messagePort.Store(uint32(port))
	wakeup.Signal(g.tags.changed)
}

// WatchTags is [Gossip.Watch], and also reports a member as [Updated] if only its tags have changed.
func (g *Gossip) WatchTags(ctx context.Context) iter.Seq2[View, error] {
	return g.members.stream(ctx, true)
}

// keepZone returns a copy of tags with the zone tag of initial. Votes and shards follow zones, and
// must not move because a program replaces its labels.
func keepZone(tags, initial map[string]string) (map[string]string, error) {
	zone, hasZone := initial[kithtype.ZoneTag]
	if other, ok := tags[kithtype.ZoneTag]; ok && other != zone {
		return nil, fmt.Errorf("membership: the tag %q cannot change from %q to %.64q without a restart", kithtype.ZoneTag, zone, other)
	}

	kept := make(map[string]string)
	maps.Copy(kept, tags)
	if hasZone {
		kept[kithtype.ZoneTag] = zone
	}
	return kept, nil
}

// announceTags passes changed tags to memberlist, until the Gossip is closed.
func (g *Gossip) announceTags() {
	for {
		select {
		case <-g.tags.changed:
		case <-g.ctx.Done():
			return
		}

		// memberlist drops an update if it refutes a suspicion at the same time.
		for !g.tags.isAnnounced(g.encodeMeta()) {
			select {
			case g.joining <- struct{}{}: // excludes Readvertise and Leave, which announce the tags too
			case <-g.ctx.Done():
				return
			}
			_ = g.list.UpdateNode(noWait)
			<-g.joining

			if !wakeup.Sleep(g.ctx, tagsInterval) {
				return
			}
		}
	}
}

// ownTags are the present tags of this node. It is safe for concurrent use.
type ownTags struct {
	changed     chan struct{} // capacity 1
	messagePort atomic.Uint32 // see SetMessagePort

	mu        sync.Mutex        // guards the fields below
	tags      map[string]string // replaced, never modified
	announced []byte            // the meta that memberlist has of this node
}

// set stores tags as other nodes decode them: nil if there are none, and in valid UTF-8.
func (o *ownTags) set(tags map[string]string) {
	var decoded map[string]string
	if len(tags) > 0 {
		text, _ := json.Marshal(tags) // neither can fail
		_ = json.Unmarshal(text, &decoded)
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.tags = decoded
}

func (o *ownTags) get() map[string]string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.tags
}

func (o *ownTags) messagePortOr(initial uint16) uint16 {
	return cmp.Or(uint16(o.messagePort.Load()), initial)
}

func (o *ownTags) setAnnounced(meta []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announced = meta
}

func (o *ownTags) isAnnounced(meta []byte) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return bytes.Equal(o.announced, meta)
}
