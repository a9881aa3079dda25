package consensus

import (
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
)

const (
	// A renewal is requested again after minRenewRetry, and each time after twice as long, up to
	// maxRenewRetry.
	minRenewRetry = 250 * time.Millisecond
	maxRenewRetry = time.Second
)

// renewal is a request to renew a session, and its confirmation.
type renewal struct {
	Session uint64
	// Nonce is different for each request of a node. The first one of a process is random, so that
	// a confirmation for a former process is not mistaken for one of this process.
	Nonce uint64
}

// pendingRenewals are this node's requests that the leader has not confirmed yet.
type pendingRenewals struct {
	mu        sync.Mutex // guards the fields below
	nonce     uint64     // the latest one
	confirmed map[renewal]chan struct{}
	ages      map[uint64]chan time.Duration // by nonce; see ageFlag
}

func newPendingRenewals() pendingRenewals {
	return pendingRenewals{
		nonce:     rand.Uint64(),
		confirmed: make(map[renewal]chan struct{}),
		ages:      make(map[uint64]chan time.Duration),
	}
}

// add returns a new request, and a channel that is closed when it is confirmed.
func (p *pendingRenewals) add(session uint64) (renewal, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nonce++
	request, confirmed := renewal{session, p.nonce}, make(chan struct{})
	p.confirmed[request] = confirmed
	return request, confirmed
}

func (p *pendingRenewals) remove(request renewal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.confirmed, request)
}

func (p *pendingRenewals) confirm(requests []renewal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, request := range requests {
		p.deliverAge(request)
		if confirmed := p.confirmed[request]; confirmed != nil {
			close(confirmed)
			delete(p.confirmed, request)
		}
	}
}

// acceptRenewed takes the body of a frame with the leader's confirmations.
func (c *core) acceptRenewed(body []byte) error {
	confirmed, err := decodeValues[renewal](body)
	c.renewals.confirm(confirmed)
	return err
}

// requestRenewal implements driver.
func (m *member) requestRenewal(request renewal) bool {
	switch lead := m.knownLeader.Load(); lead {
	case raft.None:
		return false
	case m.id:
		received := m.clock()
		m.inbox.do(func() {
			m.ifLeading(func(l *leader) { l.renew(m.id, received, []renewal{request}) })
		})
		return true
	default:
		if p := m.peer(lead); p != nil && m.renewsBehindWrites() {
			pipes := p.pipes.Load()
			return pipes != nil && pipes.bulk.Send(link.KindRenew, encodeValues(request))
		}
		return m.send(lead, link.KindRenew, encodeValues(request))
	}
}
