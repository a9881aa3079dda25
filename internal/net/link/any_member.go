package link

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// probeSpread is the time within which AnyMember begins its probes. It varies the result, and saves
// most of the handshakes.
const probeSpread = 250 * time.Millisecond

// AnyMember returns the name and the IP:PORT of another member of this node's cluster that answers
// at one of the addresses, or empty strings. Other nodes learn nothing about this node. It blocks
// until a member has answered, all addresses have failed, or ctx ends.
func (l *Link) AnyMember(ctx context.Context, addresses []string) (name, addr string) {
	return l.AnyNode(ctx, addresses, l.isMember)
}

// AnyNode is AnyMember for the nodes that accept approves of. accept is called concurrently.
func (l *Link) AnyNode(ctx context.Context, addresses []string, accept func(Identity) bool) (name, addr string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var first sync.Once
	l.eachRecord(ctx, addresses, func(record string) {
		if !wakeup.Sleep(ctx, rand.N(probeSpread)) {
			return
		}
		if other, err := l.Identify(ctx, record); err == nil && accept(other) && other.Name != l.self.Name {
			first.Do(func() { name, addr = other.Name, record })
			cancel()
		}
	})
	return name, addr
}
