package membership

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// maxRejoins is how many members Readvertise tries.
const maxRejoins = 3

// Readvertise announces the address that the Transport returns now, in place of the address at Start.
// Other nodes accept the new address when they have found the former address dead. Readvertise blocks
// until it has exchanged the member list with another node, or three nodes have failed to answer.
// After Leave or Close it returns [ErrClosed].
func (g *Gossip) Readvertise() error { return g.readvertise(false) }

// Move is [Gossip.Readvertise] for a node that still answers at its former address, so that other
// nodes would never find that address dead. It first announces the end of the former address, which
// blocks for up to a second. Other nodes see this node as failed until they have the new address.
func (g *Gossip) Move() error { return g.readvertise(true) }

func (g *Gossip) readvertise(withdraw bool) error {
	if !g.started.Load() {
		return ErrClosed
	}
	select {
	case g.joining <- struct{}{}:
		defer func() { <-g.joining }()
	case <-g.ctx.Done():
		return ErrClosed
	}

	known := g.members.snapshot()
	if err := g.replaceList(withdraw); err != nil {
		return err
	}

	tried := 0
	for _, i := range rand.Perm(len(known)) {
		if m := known[i]; !m.Local && m.Status == StatusAlive && tried < maxRejoins {
			if _, err := g.list.Join([]string{m.Name + "/" + m.Addr.String()}); err == nil {
				break
			}
			tried++
		}
	}

	g.failUnknown(known)
	return nil
}

func (g *Gossip) replaceList(withdraw bool) error {
	g.ending <- struct{}{}
	defer func() { <-g.ending }()

	if g.ctx.Err() != nil || g.leaving.Load() {
		return ErrClosed
	}
	if withdraw {
		g.list.withdraw()
	}
	if err := g.list.replace(); err != nil {
		return fmt.Errorf("membership: restarting gossip: %w", err)
	}
	return nil
}

// failUnknown marks each of the members as failed if the new memberlist has not heard of it, because
// that memberlist would never report the member's end. Seed peers among them are dialled again.
func (g *Gossip) failUnknown(members []Member) {
	heard := make(map[string]bool)
	for _, n := range g.list.current.Load().Members() {
		heard[n.Name] = true
	}

	for _, m := range members {
		if now, _ := g.members.get(m.Name); !heard[m.Name] && now.isRunning() {
			now.Status = StatusFailed
			g.members.update(now, time.Now())
		}
	}
}

// replaceableList lets a node change its address, which memberlist allows only by creating a new
// instance. Its methods call the current instance.
type replaceableList struct {
	config  memberlist.Config
	current atomic.Pointer[listInstance]
}

// listInstance is one memberlist. It passes events on until it is replaced: the timers of a
// memberlist outlive its shutdown.
type listInstance struct {
	*memberlist.Memberlist
	events   memberlist.EventDelegate
	replaced atomic.Bool
}

func newReplaceableList(config *memberlist.Config) (*replaceableList, error) {
	l := &replaceableList{config: *config}
	if err := l.replace(); err != nil {
		return nil, err
	}
	return l, nil
}

// replace must not overlap with itself, Leave or Shutdown.
func (l *replaceableList) replace() error {
	next, config := &listInstance{events: l.config.Events}, l.config
	config.Events = next
	limitSuspicions(&config)

	var err error
	if next.Memberlist, err = memberlist.Create(&config); err != nil {
		return err
	}

	if former := l.current.Swap(next); former != nil {
		former.replaced.Store(true)
		return former.Shutdown()
	}
	return nil
}

// withdraw makes the current memberlist leave, without events. replace must follow.
func (l *replaceableList) withdraw() {
	former := l.current.Load()
	former.replaced.Store(true)
	_ = former.Leave(leaveTimeout) // an error means that the announcement was repeated less often than usual
}

func (l *replaceableList) Join(addrs []string) (int, error) { return l.current.Load().Join(addrs) }

func (l *replaceableList) Ping(name string, addr net.Addr) (time.Duration, error) {
	return l.current.Load().Ping(name, addr)
}

func (l *replaceableList) UpdateNode(timeout time.Duration) error {
	return l.current.Load().UpdateNode(timeout)
}

func (l *replaceableList) Leave(timeout time.Duration) error { return l.current.Load().Leave(timeout) }

func (l *replaceableList) Shutdown() error { return l.current.Load().Shutdown() }

func (i *listInstance) NotifyJoin(n *memberlist.Node)   { i.pass(i.events.NotifyJoin, n) }
func (i *listInstance) NotifyUpdate(n *memberlist.Node) { i.pass(i.events.NotifyUpdate, n) }
func (i *listInstance) NotifyLeave(n *memberlist.Node)  { i.pass(i.events.NotifyLeave, n) }

func (i *listInstance) pass(notify func(*memberlist.Node), n *memberlist.Node) {
	if !i.replaced.Load() {
		notify(n)
	}
}
