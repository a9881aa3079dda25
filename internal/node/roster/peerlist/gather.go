package peerlist

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/peers"
)

const (
	// askTimeout is how long a count of the nodes' lists waits for the report of one node.
	askTimeout = 2 * time.Second
	// downTimeout replaces askTimeout for a node that gossip does not see alive, so that a dead voter
	// causes little delay.
	downTimeout = 500 * time.Millisecond
)

// gather returns the facts for a decision. It asks the voters, and then the nodes whose entries may
// change: a node can object to a change, or claim the entry that a voter has for it. While an entry is
// contested, it also asks other members.
func (c *counter) gather(ctx context.Context, s Replicated) facts {
	p := poll{
		counter:  c,
		question: Question{Revision: s.Revision, Differs: c.differs},
		listed:   ByName(s.Agreed),
		contacts: c.cluster.Contacts(),
		reports:  make(map[string]Report),
	}
	f := facts{
		agreed:     s.Agreed,
		last:       c.last,
		voters:     s.Voters,
		nonmembers: s.Nonmembers,
		renamed:    s.Renamed,
		reports:    p.reports,
		omissions:  c.omissions,
	}

	if slices.Equal(s.Voters, []string{c.self.Name}) {
		f.restored = c.restoredList()
	}

	asked := make(map[string][]string)
	for _, voter := range s.Voters {
		asked[voter] = nil
	}
	p.askAll(ctx, asked)

	// Running nodes that have not been asked yet get an empty report, which objects to all changes.
	for name := range p.listed {
		if !f.runs(name) && c.cluster.Alive(name) {
			p.reports[name] = Report{}
		}
	}

	clear(asked)
	c.differs = false
	for _, voter := range s.Voters {
		list := p.reports[voter].List
		if list == nil {
			continue
		}
		own := ByName(list)
		for _, name := range differingPeers(list, s.Agreed) {
			// Dial only nodes that are alive. An old address may belong to another cluster by now, and
			// the new nodes of that cluster would keep waiting while a member dials them.
			if c.differs = true; own[name] != nil && c.cluster.Alive(name) {
				asked[name] = append(asked[name], own[name].ControlEndpoint())
			}
		}
	}
	for name, addr := range c.last.Restored {
		if c.cluster.Alive(name) {
			asked[name] = append(asked[name], addr)
		}
	}

	d := decide(f)
	listed := slices.DeleteFunc(d.concerned, func(name string) bool { return p.listed[name] == nil })
	alive := slices.DeleteFunc(d.witnesses, func(name string) bool { return !c.cluster.Alive(name) })
	for _, name := range slices.Concat(listed, alive) {
		if _, known := asked[name]; !known && !slices.Contains(s.Voters, name) {
			asked[name] = nil
		}
	}
	p.askAll(ctx, asked)

	if c.differs {
		wakeup.Signal(c.fetchSoon)
	}
	f.now = time.Now()
	return f
}

// poll collects the reports of one count.
type poll struct {
	*counter
	question Question
	listed   map[string]*peers.Peer
	contacts map[string]string
	reports  map[string]Report // only running nodes have a report
}

// askAll asks the nodes concurrently. The map gives, for each name, further control addresses
// at which that node may run.
func (p poll) askAll(ctx context.Context, nodes map[string][]string) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for name, places := range nodes {
		asking.Go(func() {
			if report, runs := p.ask(ctx, name, places); runs {
				mu.Lock()
				defer mu.Unlock()
				p.reports[name] = report
			}
		})
	}
	asking.Wait()
}

// ask returns the report of a node, and whether it runs. The answer from the listed address takes
// precedence, so that a copy of a running node cannot answer in its place. A claim counts only if the
// node has answered at the claimed address.
func (p poll) ask(ctx context.Context, name string, places []string) (Report, bool) {
	alive, timeout := p.cluster.Alive(name), downTimeout
	var addrs []string
	add := func(addr string) {
		if addr != "" && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}

	own := name == p.self.Name
	if listed := p.listed[name]; listed != nil && !own && !p.IsAway() {
		add(listed.ControlEndpoint())
	}
	for _, place := range places {
		add(place)
	}
	if alive {
		if timeout = askTimeout; !own {
			add(p.contacts[name])
		}
	}

	ctx, cancel := late.From(ctx).WithTimeout(ctx, timeout, late.Question)
	defer cancel()
	reports, answered := make([]Report, len(addrs)), make([]bool, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { reports[i], answered[i] = p.cluster.Ask(ctx, name, addr, p.question) })
	}
	asking.Wait()

	var report Report
	first := slices.Index(answered, true)
	if own {
		report = p.report(p.question.Revision)
	} else if first >= 0 {
		report = reports[first]
	}
	if report.Claim != nil {
		if at := slices.Index(addrs, report.Claim.ControlEndpoint()); at < 0 || !answered[at] {
			report.Claim = nil
		}
	}
	return report, own || alive || first >= 0
}
