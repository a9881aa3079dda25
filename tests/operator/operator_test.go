package operator_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

var (
	seeds   = flag.Uint64("operator.seeds", 8, "run `n` seeds")
	from    = flag.Uint64("operator.from", 1, "the first `seed`")
	fullLog = flag.Bool("operator.log", false, "show all steps and the whole log of the nodes")
)

const (
	// maxProcedures and maxTime bound the cost of a seed: no procedure begins after either.
	maxProcedures = 6
	maxTime       = 100 * time.Second
	// With host names there is always an observer, so these limits are lower.
	maxHostNameProcedures = 4
	maxHostNameTime       = 50 * time.Second
	// So they are with zones, which need more machines.
	maxZoneProcedures = 4
	maxZoneTime       = 35 * time.Second
	// maxMachines is five voters and a learner. A roll-out adds one more for a moment. A cluster with
	// zones may begin with seven.
	maxMachines = 6
	// slowestSync is the limit of "slow, not failed" in docs/design/promises.md.
	slowestSync = 500 * time.Millisecond
)

func TestOperator(t *testing.T) {
	long.Test(t)
	for seed := *from; seed < *from+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			setup := newSetup(seed)

			// The sync URL comes from the environment, so these seeds run one at a time.
			var server *listServer
			if setup.source == bySync {
				server = startListServer(t)
			} else {
				t.Parallel()
			}

			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) { newOperator(t, setup, dir, server).run() })
		})
	}
}

// source is how the first machines learn of each other.
type source string

const (
	byFile source = "file"
	byJoin source = "join"
	bySync source = "sync URL"

	// With Config.Expect, Join names the expected machines, or a service that has all.
	bySeeds   source = "seeds"
	byService source = "service"
)

// setup is what stays the same during a run.
type setup struct {
	seed          uint64
	size          int
	expect        int
	source        source
	writePeers    bool // on machines that get a peers file from the operator
	noBootstrap   bool // from the moment when the cluster has formed
	replaceAfter  time.Duration
	forgetAfter   time.Duration
	snapshotBytes int64
	loss          float64
	encrypted     bool // rarely: handshakes double the cost of a seed
	observerCount int
	hostNames     bool          // in place of addresses
	zones         string        // one of zonePatterns, "" without zones
	sync          time.Duration // of the log on a slow disk, 0 without slow disks
	slowShare     int           // one machine in so many has a slow disk
}

func newSetup(seed uint64) setup {
	d := newDice(seed, 0)
	s := setup{
		seed:          seed,
		size:          pick(d, []int{1, 2, 3, 3, 5}),
		source:        pick(d, []source{byFile, byFile, byFile, byJoin, byJoin, bySync}),
		writePeers:    d.oneIn(4),
		noBootstrap:   d.oneIn(3),
		replaceAfter:  pick(d, []time.Duration{5 * time.Second, 10 * time.Second, kith.DefaultReplaceAfter}),
		forgetAfter:   pick(d, []time.Duration{0, 0, time.Minute}),
		snapshotBytes: pick(d, []int64{0, 2 << 10, 8 << 10}),
		loss:          pick(d, []float64{0, 0, 0.01}),
		encrypted:     d.oneIn(10),
		observerCount: pick(d, []int{0, 0, 1, 2}),
		hostNames:     d.oneIn(3),
	}
	if s.hostNames {
		s.observerCount = 1
	}
	if d.oneIn(5) {
		s.zones, s.size = pick(d, zonePatterns), pick(d, []int{3, 5, 6, 7})
		s.observerCount = min(s.observerCount, 1)
	}
	if d.oneIn(4) {
		s.sync = pick(d, []time.Duration{slowestSync / 10, slowestSync / 2, slowestSync})
		s.slowShare = pick(d, []int{1, 1, 2, 3})
	}
	return s
}

func (s setup) String() string {
	return fmt.Sprintf("%d machines by %s, WritePeers %v, NoBootstrap %v, ReplaceAfter %v, ForgetAfter %v, "+
		"snapshots after %d bytes, packet loss %v, encrypted %v, %d observers, host names %v, zones %q, "+
		"fsyncs of %v on one machine in %d",
		s.size, s.source, s.writePeers, s.noBootstrap, s.replaceAfter, s.forgetAfter, s.snapshotBytes, s.loss, s.encrypted,
		s.observerCount, s.hostNames, s.zones, s.sync, s.slowShare)
}

// operator runs the machines of one cluster. Only the test's goroutine uses it.
type operator struct {
	setup
	t       *testing.T
	dir     string // for the peers files, which are real ones
	key     string // "" without encryption
	network *memnet.Network
	server  *listServer // nil unless the source is bySync
	journal *journal

	// Each procedure has new dice, so that its choices do not depend on the timing of earlier ones.
	dice      dice
	faultDice dice
	disturbed bool    // faults accompany this procedure
	patient   bool    // in this procedure, the operator lets the lists remove a running machine
	events    []event // faults and their ends that are still to come

	all       []*machine // every machine that has existed
	machines  []*machine // those that should serve
	retired   []*machine // those that were switched off for good, with their disks
	observers []*machine // those that should serve without being listed
	hosts     int        // the number of names and addresses that were given out

	formed    bool
	cluster   *cluster
	clusters  []*cluster   // cluster, and those before a restore or recovery
	list      *peers.Peers // the agreed list, when the operator last saw it
	removed   []string     // names that must not be in that list
	commanded []string     // entries that commands have changed since the cluster last settled
	gone      []string     // those of removed that the list has been seen without
	voters    []*machine   // when the cluster last settled
	backup    *backup      // the latest one, or nil

	played     []listEdit      // the edits that plays have carried since the cluster last settled
	playFailed bool            // the last play has missed machines
	mayReturn  map[string]bool // see loseLists
}

func newOperator(t *testing.T, s setup, dir string, server *listServer) *operator {
	o := &operator{
		setup:   s,
		t:       t,
		dir:     dir,
		network: memnet.New(s.seed),
		server:  server,
		journal: newJournal(),

		mayReturn: make(map[string]bool),
	}
	if s.encrypted {
		o.key = kith.NewKey()
	}
	o.network.SetDefault(memnet.Conditions{Delay: time.Millisecond, Jitter: 2 * time.Millisecond, Loss: s.loss})
	o.beginCluster(nil)
	t.Cleanup(o.close)
	return o
}

// procedure is something that an operator does, or has to deal with. It begins with a settled
// cluster. run returns false, and changes nothing, if it does not apply to this cluster.
type procedure struct {
	name   string
	weight int
	run    func(*operator) bool
}

var procedures = []procedure{
	{"rolling restart", 2, (*operator).rollingRestart},
	{"outage", 2, (*operator).outage},
	{"grow", 5, (*operator).grow},
	{"shrink", 4, (*operator).shrink},
	{"roll out", 4, (*operator).rollOut},
	{"replace", 2, (*operator).replace},
	{"replace all", 6, (*operator).replaceAll},
	{"rename or move", 3, (*operator).renameOrMove},
	{"move all", 1, (*operator).moveAll},
	{"retired machine returns", 3, (*operator).retiredReturns},
	{"retired machines are forgotten", 1, (*operator).awaitForgotten},
	{"wrong list", 2, (*operator).wrongList},
	{"wrong entry", 2, (*operator).wrongEntry},
	{"wrong answers", 20, (*operator).wrongAnswers},
	{"limited play", 4, (*operator).limitedPlay},
	{"old file at boot", 4, (*operator).oldFileAtBoot},
	{"list of ready nodes", 4, (*operator).listOfReadyNodes},
	{"late file", 2, (*operator).lateFile},
	{"rebuild", 6, (*operator).rebuild},
	{"damaged file", 3, (*operator).damagedFile},
	{"damaged snapshot on the leader", 2, (*operator).damagedSnapshotOnLeader},
	{"disk rolled back", 2, (*operator).rollBack},
	{"fsync errors", 3, (*operator).fsyncErrors},
	{"back up", 1, (*operator).backUp},
	{"restore", 1, (*operator).restore},
	{"majority lost", 2, (*operator).majorityLost},
	{"replace an observer", 2, (*operator).replaceObserver},
	{"reschedule", 10, (*operator).reschedule},
	{"all disks lost", 4, (*operator).allDisksLost},
}

// weighted repeats each procedure by its weight.
func weighted(all []procedure) (repeated []procedure) {
	for _, p := range all {
		repeated = append(repeated, slices.Repeat([]procedure{p}, p.weight)...)
	}
	return repeated
}

func (o *operator) run() {
	o.begin(1, "first start")
	o.firstStart()
	o.settle()

	all := procedures
	if o.zones != "" {
		all = slices.Concat(all, zoneProcedures)
	}

	count, limit := maxProcedures, maxTime
	if o.hostNames {
		count, limit = maxHostNameProcedures, maxHostNameTime
	}
	if o.zones != "" {
		count, limit = maxZoneProcedures, maxZoneTime
	}

	order := newDice(o.seed, 1)
	for done, attempt := 0, uint64(2); done < count && o.journal.now() < limit; attempt++ {
		p := pick(order, weighted(all))
		o.begin(attempt, p.name)
		if p.run(o) {
			o.settle()
			o.afterFailedPlay()
			o.copyDisk()
			done++
		}
	}

	o.stopAll()
	for _, c := range o.clusters {
		c.verify(o.t, o.command())
	}
}

// begin prepares the nth attempt of a procedure.
func (o *operator) begin(n uint64, name string) {
	o.dice, o.faultDice = newDice(o.seed, 2*n), newDice(o.seed, 2*n+1)
	o.disturbed, o.patient = o.dice.oneIn(2), o.faultDice.oneIn(4)
	o.journal.begin(name)
}

// command returns the command that repeats this seed: that of tests/repeat, if it has started the test.
func (o *operator) command() string {
	plain := fmt.Sprintf("go test ./tests/operator -run %s -operator.from %d -operator.seeds 1 -operator.log -v", o.t.Name(), o.seed)
	return cmp.Or(os.Getenv("REPEAT_COMMAND"), plain)
}

// close reports a failure, and ends all processes.
func (o *operator) close() {
	if o.t.Failed() || *fullLog {
		o.t.Logf("%v\n\n%s\nmachines:\n%s\nagain with: %s", o.setup, o.journal.text(*fullLog), o.describe(), o.command())
	}

	o.crash(kill, o.all...)
	o.network.Close()
	time.Sleep(time.Minute) // goroutines of memberlist end at their next tick
}

// must fails the test if the test itself cannot do something.
func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// dice makes random choices. It is not safe for concurrent use.
type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice { return dice{rand.New(rand.NewPCG(seed, stream))} }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// upTo returns a duration below limit.
func (d dice) upTo(limit time.Duration) time.Duration { return time.Duration(d.Int64N(int64(limit))) }

func pick[T any](d dice, from []T) T { return from[d.IntN(len(from))] }

func shuffled[T any](d dice, all []T) []T {
	all = slices.Clone(all)
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func without[T comparable](all []T, drop ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(drop, x) })
}
