package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

var (
	// Writes arrive faster than a majority stores them.
	clusterOverloaded = kind{"cluster-overloaded", warning, aboutLoad, 0}
	// Listings, HTTP requests or calls arrive faster than a node serves them.
	nodeOverloaded = kind{"node-overloaded", warning, aboutLoad, 0}
)

const (
	// busyShare is the utilization above which the processors or a disk count as a bottleneck.
	busyShare = 0.7
	// namedUsers is how many users of each kind a finding names.
	namedUsers = 3
	// A finding omits a user whose weight is less than the heaviest user's weight divided by
	// bystander. It also omits a user that weighs less than fewCalls calls, because kith doctor
	// makes requests too.
	bystander, fewCalls = 100, 5
)

// ownLoad adds the overload of one node. It names no clients or keys, because a status also reaches
// logs and probes.
func (d *diagnosis) ownLoad() {
	remedy := advice{"find the heaviest users with", "kith doctor"}
	d.load("", remedy, remedy)
}

// clusterLoad adds the overload of all nodes, with its causes.
func (d *diagnosis) clusterLoad() {
	var all []kithtype.Usage
	for _, n := range d.nodes {
		all = append(all, n.Load.Usage)
	}
	sum := usage.Sum(all)

	nodes, clients := describeUsers("nodes", "write", sum.Nodes), describeUsers("clients", "request", sum.Clients)
	prefixes, shards := describeUsers("key prefixes", "call", sum.Prefixes), describeUsers("shards", "call", sum.Shards)
	d.load(", and "+d.shortResource(),
		slowDown(nodes, clients, prefixes, shards),
		slowDown(describeHandlers(sum.Handlers), clients, shards))
}

// load reports overloads. short describes the bottleneck for writes. callers is the remedy if calls
// wait for handlers, and users is the remedy for all other queues.
func (d *diagnosis) load(short string, users, callers advice) {
	writesWait := func(n Report) bool {
		commits := n.Consensus.Leader != "" && n.Consensus.WriteWait == 0 // an outage fills the queues, too
		return n.Consensus.Overloaded || commits && (n.waitsFor(usage.QueueWrites) || n.waitsFor(usage.QueueUploads))
	}
	if slices.ContainsFunc(d.nodes, writesWait) {
		d.add(clusterOverloaded, "", "the cluster is overloaded").
			because("writes arrive faster than the voters store them" + short).
			advise(users)
	}

	for _, q := range []struct {
		name, cause string
		remedy      advice
	}{
		{usage.QueueListings, "listings wait for their share of the processors", users},
		{usage.QueueRequests, "HTTP clients have more requests in progress than their share of the connections", users},
		{usage.QueueCalls, "calls wait for handlers (`kith functions`)", callers},
	} {
		if names := d.namesOf(func(n Report) bool { return n.waitsFor(q.name) }); len(names) > 0 {
			d.add(nodeOverloaded, only(names), "%s overloaded", are(names)).blame(names...).because(q.cause).advise(q.remedy)
		}
	}
}

func (n Report) waitsFor(queue string) bool { return slices.Contains(n.Load.Queues, queue) }

func (d *diagnosis) namesOf(match func(Report) bool) (names []string) {
	for _, n := range d.nodes {
		if match(n) {
			names = append(names, n.Status.Name)
		}
	}
	return names
}

// shortResource describes the resource that limits writes. It checks the processors first, because
// fsyncs also return late when the processors are busy.
func (d *diagnosis) shortResource() string {
	votes := func(n Report) bool { return slices.Contains(Voters(n.Consensus), n.Status.Name) }
	busy := func(n Report) bool { return n.Load.Processors > busyShare || d.isLate(n.Status.Name) }
	if names := d.namesOf(func(n Report) bool { return votes(n) && busy(n) }); len(names) > 0 {
		return "the processors are busy on " + phrase.Some(names)
	}
	if names := d.namesOf(func(n Report) bool { return votes(n) && n.Load.Disk > busyShare }); len(names) > 0 {
		return "the disk is busy on " + phrase.Some(names)
	}
	return "the limit is the network, unless other programs keep their machines busy"
}

// slowDown returns the remedy of an overload.
func slowDown(users ...[]string) advice {
	parts := slices.Concat(users...)
	if len(parts) == 0 {
		return advice{"ask every node for its heaviest users with", "kith doctor --all"}
	}
	return advice{text: "slow down the heaviest users of the last minute: " + strings.Join(parts, "; ")}
}

// describeUsers returns a list with one phrase, or an empty list if there are no users to name. It
// quotes the names, because clients choose them.
func describeUsers(what, unit string, users []kithtype.Consumer) []string {
	var each []string
	for _, u := range users[:min(len(users), namedUsers)] {
		if usage.Weight(u) < max(usage.Weight(users[0])/bystander, usage.Weight(kithtype.Consumer{Calls: fewCalls})) {
			break
		}
		each = append(each, fmt.Sprintf("%q (%s, %s)", u.Name, phrase.Count(int(u.Calls), unit), phrase.Size(u.Bytes)))
	}
	return labeled(what, each)
}

func describeHandlers(handlers []kithtype.Consumer) []string {
	var each []string
	for _, h := range handlers[:min(len(handlers), namedUsers)] {
		each = append(each, fmt.Sprintf("%q (%d waiting)", h.Name, h.Calls))
	}
	return labeled("callers of", each)
}

func labeled(what string, each []string) []string {
	if len(each) == 0 {
		return nil
	}
	return []string{what + " " + strings.Join(each, ", ")}
}
