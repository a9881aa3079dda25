package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/peers"
)

// clusterSize is the size of a cluster.
type clusterSize struct {
	Peers  int `json:"peers"`
	Voters int `json:"voters"`
}

func newClusterSize(list *peers.Peers) *clusterSize {
	n := len(list.Peers)
	voters := min(n, 5)
	return &clusterSize{n, voters - (1 - voters%2)}
}

// String says what the cluster becomes.
func (s clusterSize) String() string {
	return fmt.Sprintf("the cluster will have %d %s, %d of them %s",
		s.Peers, either(s.Peers == 1, "peer", "peers"), s.Voters, either(s.Voters == 1, "a voter", "voters"))
}

// agentTimeout is how long commands look for an agent when the agent is optional.
const agentTimeout = 2 * time.Second

// localAgent is the agent that a command about the peers file asks, nil if none answers.
type localAgent struct {
	client *client.Client
	status client.Status
	peers  string // the path of its peers file, "" if it has none

	confirm func(context.Context, *client.Client, *peers.Peers) error // see editFlags
	force   bool                                                      // a removal does not wait for work
	// showRemovals says what a removal waits for, until ctx ends.
	showRemovals func(ctx context.Context, c *client.Client, nodes []string)
}

// localAgent looks for the agent. Unless the user names one, it prefers a node that uses the peers
// file at path. It fails for a wrong command line, and if the agent that an edit is meant for does
// not answer: one that a flag names, or a running node that uses the file or may need none.
func (a *app) localAgent(ctx context.Context, path string) (*localAgent, error) {
	address, err := a.agentAddressFor(path)
	if errors.Is(err, errSeveralNodes) && (path != "" || !slices.ContainsFunc(a.ownNodes(), ownNode.runs)) {
		return nil, nil // no running node uses the file
	}
	if err != nil {
		return nil, err
	}
	c, err := a.clientAt(address)
	if err != nil {
		return nil, err
	}

	meant := a.api != "" || a.node != "" || slices.ContainsFunc(a.ownNodes(), func(node ownNode) bool {
		return (path == "" || sameFile(path, node.Peers)) && node.runs()
	})
	if !meant {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, agentTimeout)
		defer cancel()
	}

	status, err := c.Status(ctx)
	if err != nil {
		c.Close()
		if meant {
			return nil, err
		}
		return nil, nil
	}
	return &localAgent{client: c, status: status, peers: cmp.Or(address.own.Peers, status.PeersPath), showRemovals: a.showRemovals}, nil
}

func (a *app) agentAddressFor(path string) (agentAddress, error) {
	if !a.namesAgent() {
		for _, node := range a.ownNodes() {
			if sameFile(path, node.Peers) && node.runs() {
				return agentAddress{}.at(node)
			}
		}
	}
	return a.agentAddress()
}

func (l *localAgent) close() {
	if l != nil {
		l.client.Close()
	}
}

// uses reports whether the agent follows the peers file at path.
func (l *localAgent) uses(path string) bool { return l != nil && sameFile(path, l.peers) }

// sameFile reports whether path names the peers file of a node, which is "" if it has none.
func sameFile(path, used string) bool {
	if path == "" || used == "" {
		return false
	}

	mine, err := os.Stat(path)
	theirs, err2 := os.Stat(used)
	if err == nil && err2 == nil {
		return os.SameFile(mine, theirs)
	}
	abs, _ := filepath.Abs(path)
	return abs == used
}

// meansCluster reports whether a command without --file edits the list of the agent's cluster,
// rather than a file. path is the peers file that a node here would use, "" if there is none.
func (a *app) meansCluster(agent *localAgent, path string) bool {
	switch {
	case agent == nil || agent.status.PeersLoaded.IsZero(): // zero: standalone
		return false
	case a.api != "" || a.node != "":
		return !agent.uses(path) || safefile.ReadOnly(path) // a mounted ConfigMap is read-only
	case agent.uses(path):
		return false
	}
	return path == "" && (a.namesAgent() || agent.status.PeersPath == "" || agent.status.Sync != nil)
}

// whoApplies returns a note on when a file edit takes effect, for an edit that no agent has
// confirmed. The note never claims that no node is running, because nodes without an API are found
// only in the default directories.
func (a *app) whoApplies(path string) string {
	var names []string
	for _, node := range a.runningNodes() {
		if sameFile(path, node.Peers) {
			names = append(names, node.Name)
		}
	}
	if len(names) == 0 {
		return "a running cluster follows when most voters have this list: copy it to all machines"
	}

	slices.Sort(names)
	names = slices.Compact(names)
	return fmt.Sprintf("%s on this machine %s this file; the cluster follows when most voters have this list",
		phrase.List(names), either(len(names) == 1, "uses", "use"))
}

const (
	// countTimeout is how long an edit waits for the cluster to follow earlier changes of the file. A
	// count takes seconds if the former address of a moved node is silent.
	countTimeout = 10 * time.Second
	countPause   = 100 * time.Millisecond
)

// awaitCount waits up to countTimeout until the agent's cluster agrees with the file. An edit writes
// the cluster's list to the file, and would otherwise undo a change that is about to apply.
func (a *app) awaitCount(ctx context.Context, agent *localAgent, path string) error {
	note := sync.OnceFunc(func() {
		a.note("%s differs from the cluster's list: waiting up to %v for the cluster to follow", path, countTimeout)
	})

	for deadline := time.Now().Add(countTimeout); agent.hasLeader() && time.Now().Before(deadline); {
		agreed, err := agent.client.AgreedPeers(ctx)
		if err != nil {
			return err
		}
		// editFile reports a file that cannot be read.
		if file, err := peers.LoadFrom(path); err != nil || agent.withoutLeaving(agreed.List, file).Diff(file).Empty() {
			return nil
		}

		note()
		wakeup.Sleep(ctx, countPause)
		status, err := agent.client.Status(ctx)
		if err != nil {
			return err
		}
		agent.status = status
	}
	return nil
}

func (l *localAgent) hasLeader() bool {
	return l.status.Consensus != nil && l.status.Consensus.Leader != ""
}

// try makes an edit on a copy of the cluster's list, and returns the list before and after it, or why
// the cluster does not allow it. Without a leader it only checks the edit, and returns no lists.
func (l *localAgent) try(ctx context.Context, edit func(*peers.Peers) error) (before, after *peers.Peers, err error) {
	read := l.client.Peers
	if l.hasLeader() {
		read = l.client.AgreedPeers
	}
	list, err := read(ctx)
	if err != nil {
		return nil, nil, err
	}

	after = list.List.Clone()
	if err := cmp.Or(edit(after), after.Validate()); err != nil || !l.hasLeader() {
		return nil, nil, err
	}
	return list.List, after, nil
}

// withoutLeaving returns list without the peers that most lists and the file omit. Writing those
// peers to the file would cancel their removal.
func (l *localAgent) withoutLeaving(list, file *peers.Peers) *peers.Peers {
	list = list.Clone()
	for _, f := range slices.Concat(l.status.Findings, l.status.Notices) {
		if _, err := file.Get(f.Subject); err != nil && health.IsRemoval(f) {
			_ = list.Remove(f.Subject) // the edit may have removed it
		}
	}
	return list
}

// editTimeout is the time for an edit that does not wait for work. With --force, the leaders and
// holders of a removed node are still asked to stop.
const editTimeout = 25 * time.Second

// editContext returns the context for one edit of the cluster's list, and reports whether it waits for
// the work of the removed nodes. If so, it shows that work until done is called.
func (l *localAgent) editContext(ctx context.Context, removed []*peers.Peer) (_ context.Context, waits bool, done func()) {
	switch {
	case !l.hasLeader(): // no work moves, so the usual time is enough
		return ctx, false, func() {}
	case l.force || len(removed) == 0:
		ctx, cancel := context.WithTimeout(ctx, editTimeout)
		return ctx, false, cancel
	}

	var showing sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	showing.Go(func() { l.showRemovals(ctx, l.client, namesOfPeers(removed)) })
	return ctx, true, func() {
		cancel()
		showing.Wait()
	}
}

func namesOfPeers(list []*peers.Peer) (names []string) {
	for _, p := range list {
		names = append(names, p.Name)
	}
	return names
}

// apply makes the same changes to the list of the cluster.
func (l *localAgent) apply(ctx context.Context, d diffJSON) (*clusterSize, error) {
	list, err := l.client.Peers(ctx)
	set := append([]*peers.Peer{}, d.Added...)
	for _, c := range d.Changed {
		set = append(set, c.New)
	}
	for i, p := range set {
		var replaced []*peers.Peer // one edit adds a peer and removes another
		if i < len(d.Added) && i < len(d.Removed) {
			replaced = d.Removed[i : i+1]
		}
		if err == nil {
			list, err = l.set(ctx, p, replaced)
		}
	}
	if removed := d.Removed[min(len(d.Added), len(d.Removed)):]; err == nil && len(removed) > 0 {
		list, err = l.remove(ctx, removed)
	}
	if err == nil && l.confirm != nil {
		err = l.confirm(ctx, l.client, list.List)
	}
	if err != nil {
		return nil, err
	}
	return newClusterSize(list.List), nil
}

// set adds or changes a peer. It takes the place of the peer in replaced, which has at most one.
func (l *localAgent) set(ctx context.Context, p *peers.Peer, replaced []*peers.Peer) (client.Peers, error) {
	ctx, waits, done := l.editContext(ctx, replaced)
	defer done()

	name := p.Name
	if len(replaced) > 0 {
		name = replaced[0].Name
	}
	if waits {
		return l.client.SetPeer(ctx, name, p)
	}
	return l.client.ForceSetPeer(ctx, name, p)
}

// remove removes peers in one edit, so that no work moves from one of them to another.
func (l *localAgent) remove(ctx context.Context, removed []*peers.Peer) (client.Peers, error) {
	ctx, waits, done := l.editContext(ctx, removed)
	defer done()

	names := namesOfPeers(removed)
	if waits {
		return l.client.RemovePeers(ctx, names[0], names[1:]...)
	}
	return l.client.ForceRemovePeers(ctx, names[0], names[1:]...)
}

// editCluster changes the list of the agent's cluster, without editing a file.
func (a *app) editCluster(ctx context.Context, agent *localAgent, edit func(*peers.Peers) error) error {
	before, err := agent.client.AgreedPeers(ctx)
	if err != nil {
		return err
	}
	after := before.List.Clone()
	if err := cmp.Or(edit(after), after.Validate()); err != nil {
		return err
	}
	done := edited{diffJSON: newDiffJSON(before.List.Diff(after))}
	if done.Cluster, err = agent.apply(ctx, done.diffJSON); err != nil {
		return err
	}
	return a.print(done, func() {
		a.printDiff(peers.Diff(done.diffJSON))
		a.noteCluster(agent, done.Cluster)
	})
}

// noteCluster says what becomes of the cluster after an edit.
func (a *app) noteCluster(agent *localAgent, size *clusterSize) {
	a.note("%s", size)
	if server := agent.status.Sync; server != nil {
		a.note("make the same change at %s: until then the nodes report that their lists differ", server.URL)
	}
}
