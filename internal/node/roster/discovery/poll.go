package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/lookup"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
)

// answerTimeout limits the wait for a report, after the handshake.
const answerTimeout = 2 * time.Second

// seed is the result of querying one address to join in one round.
type seed struct {
	contact string
	err     error    // the error of the DNS lookup
	answers []answer // one for each record
}

// answer is the result of asking at one IP address.
type answer struct {
	remote, local netip.Addr // the ends of the connection
	node          link.Identity
	report        Report
	err           error
}

// poll queries every address. It returns early, with true, if a node of a cluster answers.
func (n *node) poll(ctx context.Context) (seeds []seed, exists bool) {
	found, finish := context.WithCancel(ctx)
	defer finish()

	var wg sync.WaitGroup
	seeds = make([]seed, len(n.Contacts))
	for i, contact := range n.Contacts {
		wg.Go(func() {
			records, err := link.Records(found, n.Link.Network, contact)
			slices.Sort(records)
			answers := make([]answer, len(records))
			seeds[i] = seed{contact, err, answers}

			for j, record := range records {
				wg.Go(func() {
					if answers[j] = n.askRecord(found, contact, record); answers[j].node.ClusterID != "" {
						finish()
					}
				})
			}
		})
	}
	wg.Wait()
	return seeds, found.Err() != nil && ctx.Err() == nil
}

// askRecord asks at one record of a contact. The name of this machine can lead to an address at
// which a bound node does not listen, such as Debian's 127.0.1.1. askRecord then asks at the bound
// address instead.
func (n *node) askRecord(ctx context.Context, contact, record string) answer {
	a := n.ask(ctx, record)
	host, port, _ := net.SplitHostPort(contact)
	if !link.Refused(a.err) || !n.standsForBind(host, a.remote) {
		return a
	}

	bound := n.ask(ctx, net.JoinHostPort(n.Bind.String(), port))
	bound.remote = a.remote
	return bound
}

// standsForBind reports whether ip, a DNS record of host, should be treated as this node's bound
// address. Otherwise the record may belong to a stopped member on this machine (S1).
func (c Config) standsForBind(host string, ip netip.Addr) bool {
	switch {
	case !c.Bind.IsValid() || ip == c.Bind || !lookup.Needed(host):
		return false
	case isCalledAfter(host, c.Link.Name):
		return ip.IsLoopback() || slices.Contains(c.Addresses, ip)
	}
	return ip.IsLoopback() && !c.Bind.IsLoopback()
}

func isCalledAfter(host, node string) bool { return strings.HasPrefix(host+".", node+".") }

// ask gets the report of the node at IP:PORT, unless that node belongs to a cluster.
func (n *node) ask(ctx context.Context, addr string) answer {
	conn, id, err := n.joiner.Dial(ctx, addr)
	a := answer{remote: connlimit.Host(addr), node: id, err: err}
	if err != nil {
		// A member refuses this node's name until it has noticed that this node's previous run has
		// ended.
		if refuser := link.RefuserOf(err); n.Link.Cluster == "" || refuser.Cluster == n.Link.Cluster {
			a.node = refuser
		}
		return a
	}
	defer conn.Close()
	if a.local = connlimit.Host(conn.LocalAddr().String()); id.ClusterID != "" {
		return a
	}

	ctx, cancel := n.Link.Late.WithTimeout(ctx, answerTimeout, late.RoundTrip)
	defer cancel()
	question, _ := json.Marshal(peerlist.JoinRequest{Discover: true}) // a flag always encodes
	text, err := link.Exchange(ctx, conn, question)
	if err != nil {
		a.err = &link.PeerError{Name: id.Name, Addr: addr, Err: err}
	} else if json.Unmarshal(text, &a.report) != nil || a.report.Self == nil || a.report.Self.Name != id.Name {
		a.err = fmt.Errorf("%s at %s has a peers list, and is not a member of a cluster yet", id.Name, addr)
	}
	return a
}

// failures describes the seed's addresses that gave no report, and at which a member may therefore run.
func (s seed) failures() (waits []string) {
	if s.err != nil {
		return []string{fmt.Sprintf("%s: %v", s.contact, s.err)}
	}

	all, answered := make(map[bool]int), make(map[bool]int) // by Is4
	for _, a := range s.answers {
		if all[a.remote.Is4()]++; a.err == nil {
			answered[a.remote.Is4()]++
		}
	}

	for _, a := range s.answers {
		// Ignore a failure if the other IP family has answered, and either no address of this
		// family has answered, or the other family has at least as many addresses and all have
		// answered.
		family := a.remote.Is4()
		if a.err == nil || answered[!family] > 0 && (answered[family] == 0 ||
			answered[!family] == all[!family] && all[!family] >= all[family]) {
			continue
		}

		why := a.err.Error()
		if _, err := netip.ParseAddrPort(s.contact); err != nil {
			why = s.contact + ": " + why
		}
		waits = append(waits, why)
	}
	return waits
}

// collect returns the reports of the nodes that are not observers, and the reasons why there may be
// more such nodes.
func collect(seeds []seed, self link.Identity) (found reports, waits []string) {
	found = make(reports)
	runs := map[string]uint64{self.Name: self.Incarnation}
	for _, s := range seeds {
		waits = append(waits, s.failures()...)

		for _, a := range s.answers {
			if a.err != nil || a.report.Observer {
				continue
			}
			name := a.node.Name
			if run, known := runs[name]; known && run != a.node.Incarnation {
				waits = append(waits, fmt.Sprintf("two nodes are called %s: give each its own Config.Name (--name)", name))
			}
			found[name], runs[name] = a.report, a.node.Incarnation
		}
	}
	return found, waits
}

// ownName returns a host name among the seeds that leads only to this node and is named after it, "" if
// there is none. Any other name may resolve to several nodes later.
func ownName(seeds []seed, self link.Identity) string {
	for _, s := range seeds {
		host, _, _ := net.SplitHostPort(s.contact)
		reached := slices.ContainsFunc(s.answers, func(a answer) bool { return a.node.Name == self.Name })
		shared := slices.ContainsFunc(s.answers, func(a answer) bool { return a.err == nil && a.node.Name != self.Name })
		if reached && !shared && isCalledAfter(host, self.Name) {
			return host
		}
	}
	return ""
}

// ownAddress returns the address at which this node has reached itself. Failing that, it returns an
// address from which the node has reached others, and failing that, the address in self. It prefers
// IPv4, and ignores loopback. A node on several networks reaches itself in each, and prefers the
// network that leads to other nodes.
func ownAddress(seeds []seed, self link.Identity) netip.Addr {
	var reached, sources []netip.Addr
	for _, s := range seeds {
		for _, a := range s.answers {
			switch {
			case a.err != nil || a.remote.IsLoopback() || a.remote.IsLinkLocalUnicast():
			case a.node.Name == self.Name:
				reached = append(reached, a.remote)
			default:
				sources = append(sources, a.local)
			}
		}
	}

	shared := slices.DeleteFunc(slices.Clone(reached), func(ip netip.Addr) bool {
		return !slices.Contains(sources, ip) || ip.Is4() != lowest(reached).Is4()
	})
	return cmp.Or(lowest(shared), lowest(reached), lowest(sources), self.Addr.Addr())
}

func lowest(addrs []netip.Addr) netip.Addr {
	if len(addrs) == 0 {
		return netip.Addr{}
	}
	return slices.MinFunc(addrs, netip.Addr.Compare)
}
