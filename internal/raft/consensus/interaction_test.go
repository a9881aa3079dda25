package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// settleTime passes after each command. It is enough to notice silence, and to reconnect.
const settleTime = 4 * time.Second

// TestInteraction runs the scripts in testdata/interaction, each on a cluster of its own. After a
// change of behaviour, run it with -rewrite and read the difference.
//
// These commands change the cluster:
//
//	start N                  starts the voters a, b, c and so on
//	campaign NODE            lets the node campaign until it leads; no other node ever does
//	crash NODE...            kills processes
//	restart NODE...          starts them again
//	partition NODE...        cuts these nodes off from the others
//	heal                     ends the partition
//	observe NODE             starts an observer
//	join NODE VIA            has a listed node admitted, and starts it
//	backup NODE              copies a disk
//	rollback NODE            replaces the disk of a stopped node by that copy
//	fill NODE                writes until the log was compacted
//	wait DURATION            lets more time pass
//
// These begin a call on a node. Each command prints the calls that have ended or are still pending.
//
//	propose NODE KEY VALUE
//	read NODE KEY            a linearizable read
//	transfer NODE TO         transfers leadership
//	peers NODE NAME...       sets the agreed peers list
//	session NODE CLIENT TTL  opens a session that is never renewed
//
// The command "state [NODE...]" prints the role and the local state of nodes, and takes no time.
func TestInteraction(t *testing.T) {
	datadriven.Walk(t, "testdata/interaction", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			e := newEnv(t)
			datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
				line := d.Cmd
				for _, arg := range d.CmdArgs {
					line += " " + arg.Key
				}
				return e.run(line)
			})
		})
	})
}

// run runs a command, and returns what it prints.
func (e *env) run(line string) string {
	words := strings.Fields(line)
	command, args := words[0], words[1:]
	if command == "state" {
		return e.describeNodes(args)
	}

	if call := e.parseCall(command, args); call != nil {
		e.begin(line, e.running(args[0]), call)
	} else {
		e.change(command, args)
	}
	synctest.Sleep(settleTime)
	return cmp.Or(e.describeCalls(), "ok\n")
}

func (e *env) runAll(lines ...string) {
	for _, line := range lines {
		e.run(line)
	}
}

func (e *env) node(name string) *envNode {
	if e.nodes[name] == nil {
		e.t.Fatalf("unknown node %q", name)
	}
	return e.nodes[name]
}

func (e *env) running(name string) *Replica {
	r := e.node(name).replica.Load()
	if r == nil {
		e.t.Fatalf("%s does not run", name)
	}
	return r
}

func (e *env) member(name string) *member { return e.running(name).role.(*member) }

func (e *env) change(command string, args []string) {
	switch command {
	case "start":
		voters, err := strconv.ParseUint(args[0], 10, 64)
		e.check(err)
		e.cluster = clusterOf(voters)
		e.cluster.Feature = state.Feature
		for _, m := range e.cluster.GetMembers() {
			e.add(m.GetName(), m.GetRaftId())
		}
	case "observe":
		e.add(args[0], 0)
	case "join":
		admit := &statepb.Admit{Name: args[0], Pid: pidOf(args[0]), Directory: testCluster}
		e.add(args[0], e.commit(args[1], &statepb.Command{Op: &statepb.Command_Admit{Admit: admit}}).GetMember())

	case "campaign":
		e.campaign(args[0])
	case "crash":
		for _, name := range args {
			e.crash(e.node(name))
		}
	case "restart":
		for _, name := range args {
			e.start(e.node(name))
		}
	case "partition":
		e.partition(args)
	case "heal":
		e.network.Heal()

	case "backup":
		e.node(args[0]).backup = e.node(args[0]).disk.Clone()
	case "rollback":
		e.node(args[0]).disk = e.node(args[0]).backup
	case "fill":
		for range 3 { // more than the leader keeps for others
			e.commit(args[0], put("filler", strings.Repeat("x", 40<<10)))
			time.Sleep(time.Second)
		}
	case "wait":
		d, err := time.ParseDuration(args[0])
		e.check(err)
		time.Sleep(d)

	default:
		e.t.Fatalf("unknown command %q", command)
	}
}

func (e *env) campaign(name string) {
	e.candidate.Store(e.node(name).id)
	defer e.candidate.Store(0)

	for range 3 * timeouts.MaxElection / timeouts.Tick { // more than the longest election timeout
		if e.running(name).Status().State == "leader" {
			return
		}
		time.Sleep(timeouts.Tick)
	}
}

func (e *env) partition(names []string) {
	var inside, outside []netip.Addr
	for name := range e.nodes {
		if slices.Contains(names, name) {
			inside = append(inside, hostOf(name))
		} else {
			outside = append(outside, hostOf(name))
		}
	}
	e.network.Partition(inside, outside)
}

// commit proposes a command that must succeed.
func (e *env) commit(via string, cmd *statepb.Command) *statepb.Result {
	ctx, cancel := context.WithTimeout(e.t.Context(), settleTime)
	defer cancel()

	result, err := e.running(via).Propose(ctx, cmd)
	if err != nil || result.GetCode() != statepb.Result_OK {
		e.t.Fatalf("%v, %v", result, err)
	}
	return result
}

func put(key, value string) *statepb.Command {
	txn := &statepb.Txn{Then: []*statepb.Op{{Key: key, Value: []byte(value)}}}
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: txn}}
}

// replicaCall is a blocking call that describes its result.
type replicaCall func(ctx context.Context, r *Replica) (string, error)

// parseCall returns nil if the command is no call.
func (e *env) parseCall(command string, args []string) replicaCall {
	switch command {
	case "propose":
		return func(ctx context.Context, r *Replica) (string, error) {
			result, err := r.Propose(ctx, put(args[1], args[2]))
			return fmt.Sprint("revision ", result.GetRevision()), err
		}

	case "read":
		return func(ctx context.Context, r *Replica) (value string, err error) {
			err = r.Barrier(ctx)
			r.View(func(m *state.Machine) {
				item, _ := m.Get(args[1])
				value = strconv.Quote(string(item.Value))
			})
			return value, err
		}

	case "transfer":
		return func(ctx context.Context, r *Replica) (string, error) {
			return "done", r.TransferLeader(ctx, args[1])
		}

	case "peers":
		return func(ctx context.Context, r *Replica) (string, error) {
			set := &statepb.SetPeers{}
			r.View(func(m *state.Machine) { set.PeersRevision = m.Cluster().GetPeersRevision() })
			for _, name := range args[1:] {
				set.Peers = append(set.Peers, &statepb.Peer{Name: name, Pid: pidOf(name), Entry: []byte("{}")})
			}
			result, err := r.Propose(ctx, &statepb.Command{Op: &statepb.Command_SetPeers{SetPeers: set}})
			return result.GetCode().String(), err
		}

	case "session":
		ttl, err := time.ParseDuration(args[2])
		e.check(err)
		return func(ctx context.Context, r *Replica) (string, error) {
			_, err := r.ClientSession(ctx, args[1], ttl)
			return "open", err
		}
	}
	return nil
}

type envCall struct {
	line   string
	result chan string
}

func (e *env) begin(line string, r *Replica, call replicaCall) {
	c := &envCall{line: line, result: make(chan string, 1)}
	e.calls = append(e.calls, c)

	e.callers.Go(func() {
		result, err := call(e.t.Context(), r)
		switch {
		case errors.Is(err, errDiverged):
			result = "diverged"
		case errors.Is(err, outcome.ErrClosed):
			result = fmt.Sprint("closed, ", outcome.Of(err))
		case err != nil:
			result = err.Error()
		}
		c.result <- result
	})
}

func (e *env) describeCalls() string {
	var out strings.Builder
	e.calls = slices.DeleteFunc(e.calls, func(c *envCall) (ended bool) {
		result := "pending"
		select {
		case result = <-c.result:
			ended = true
		default:
		}
		fmt.Fprintf(&out, "%s: %s\n", c.line, result)
		return ended
	})
	return out.String()
}

func (e *env) describeNodes(names []string) string {
	if len(names) == 0 {
		names = e.names()
	}

	var out strings.Builder
	for _, name := range names {
		fmt.Fprintf(&out, "%s: %s\n", name, strings.Join(e.node(name).describe(), "; "))
	}
	return out.String()
}

func (n *envNode) describe() (parts []string) {
	r := n.replica.Load()
	if r == nil {
		return []string{"down"}
	}

	s := r.Status()
	switch {
	case s.State == "halted":
		return []string{"halted"}
	case s.Leader == "":
		parts = append(parts, fmt.Sprintf("no leader in term %d", s.Term))
	case s.State == "leader":
		parts = append(parts, fmt.Sprintf("leader in term %d", s.Term))
	default:
		parts = append(parts, fmt.Sprintf("%s of %s in term %d", s.State, s.Leader, s.Term))
	}

	voters := "voters"
	for _, m := range s.Members {
		if m.Voter {
			voters += " " + m.Name
		}
	}
	parts = append(parts, voters)

	r.View(func(m *state.Machine) {
		for item := range m.Range("", "") {
			parts = append(parts, fmt.Sprintf("%s=%.8s@%d", item.Key, item.Value, item.Revision))
		}
		for session := range m.Sessions() {
			parts = append(parts, "session of "+session.Client)
		}
	})
	if n.gotSnapshots.Load() {
		parts = append(parts, "has received a snapshot")
	}
	return parts
}
