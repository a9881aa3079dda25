package metrics_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/metrics"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

// fakeNode is a leader that has a value for every metric.
type fakeNode struct{ functions int }

func (fakeNode) Status() kith.Status {
	return kith.Status{
		Name: "alpha", Zone: "a", Cluster: "test", Version: "1", Alive: 2, Failed: 1, Unreachable: 1, Missing: make([]kith.MissingPeer, 1), Problems: make([]string, 3),
		Findings: []kithtype.Finding{{Code: "zone-single", Level: "warning", Subject: "a"}},
		Backup:   &kithtype.BackupStatus{Every: time.Hour, Age: time.Minute},
		Consensus: &kith.ConsensusStatus{
			State: "leader", Leader: "alpha", Term: 7, Applied: 9, Committed: 10, Syncs: 4, SyncTime: 8 * time.Second, SyncP50: time.Second, SyncP99: 3 * time.Second,
			Members: []kith.ConsensusMember{{Name: "alpha", Zone: "a", Voter: true, Connected: true}, {Name: "bravo", Voter: true, Lag: 5}, {Name: "charlie", Lag: 9}, {Name: "charlie", Learner: true, Connected: true, Lag: 2}},
		},
	}
}

func (fakeNode) DroppedLogRecords() uint64 { return 6 }

func (fakeNode) Duties() *duty.Host {
	host := duty.NewHost()
	host.Requests.Of("web")
	return host
}

func (fakeNode) Members() []membership.Member {
	return []membership.Member{{Name: "alpha", Status: membership.StatusAlive}, {Name: "bravo", Status: membership.StatusAlive, RTT: time.Millisecond}}
}

func (f fakeNode) MessageStats() transport.Stats {
	s := transport.Stats{
		Peers: []transport.PeerStats{{Name: "bravo", State: transport.Up, Requests: 3, Latency: transport.Latency{Total: time.Second}},
			{Name: "stranger"}},
		Subjects: []transport.SubjectStats{{Subject: "kith.ping"}},
	}
	for i := range f.functions {
		s.Subjects = append(s.Subjects, transport.SubjectStats{Subject: strings.Repeat("f", i+1), Running: 2})
	}
	return s
}

func scrape(node metrics.Node) string {
	w := httptest.NewRecorder()
	metrics.Handler(node).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestValues(t *testing.T) {
	text := scrape(fakeNode{functions: 1000})
	for _, want := range []string{
		`kith_info{cluster="test",node="alpha",version="1"} 1`, "kith_problems 3", "kith_missing_peers 1", "kith_dropped_log_records_total 6",
		`kith_gossip_members{status="alive"} 2`, `kith_gossip_rtt_seconds{peer="bravo"} 0.001`,
		`kith_consensus_state{state="leader"} 1`, `kith_consensus_state{state="follower"} 0`, "kith_consensus_has_leader 1",
		"kith_consensus_voters 2", "kith_consensus_connected_voters 1", `kith_consensus_lag_entries{peer="bravo"} 5`, `kith_consensus_lag_entries{peer="charlie"} 2`,
		`kith_disk_sync_seconds{quantile="0.99"} 3`, "kith_disk_sync_seconds_sum 8", "kith_disk_sync_seconds_count 4",
		`kith_message_connected{peer="bravo"} 1`, `kith_request_seconds_count{peer="bravo"} 3`, `kith_function_running{function="f"} 2`, "kith_functions 1000",
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
	if n := strings.Count(text, "\nkith_function_running{"); n != 100 {
		t.Errorf("%d functions have metrics", n)
	}
	if strings.Contains(text, "stranger") || strings.Contains(text, "kith.ping") {
		t.Error("there are metrics of a peer that is not listed, or of a function of kith itself")
	}
	if t.Failed() {
		t.Log(text)
	}
}

// impairedNode is a fakeNode with another part in consensus.
type impairedNode struct {
	fakeNode
	impair func(*kith.ConsensusStatus)
}

func (n impairedNode) Status() kith.Status {
	s := n.fakeNode.Status()
	n.impair(s.Consensus)
	return s
}

func TestImpairedNode(t *testing.T) {
	text := scrape(impairedNode{impair: func(s *kith.ConsensusStatus) {
		s.State, s.Leader, s.Stalled, s.Behind = "stalled", "", 25*time.Second, 20*time.Second
		s.WriteWait = 7 * time.Second
		s.SchedulingDelay, s.StretchedTTL = 1500*time.Millisecond, 40*time.Second
	}})

	for _, want := range []string{
		`kith_scheduling_delay_seconds 1.5`,
		`kith_session_stretched_ttl_seconds 40`,
		`kith_consensus_state{state="stalled"} 1`, `kith_consensus_state{state="leader"} 0`, "kith_consensus_has_leader 0",
		"kith_consensus_stalled_seconds 25", "kith_consensus_behind_seconds 20", "kith_consensus_connected_voters 0",
		"kith_consensus_write_wait_seconds 7",
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
}

// TestConventions applies the checks of promtool check metrics.
func TestConventions(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.New(fakeNode{functions: 1}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	if err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
}

// TestRealNodes: the values come from a running cluster.
func TestRealNodes(t *testing.T) {
	c := kithtest.Start(t, 3, kithtest.Options{})
	alpha := c.Node("alpha")
	ctx := t.Context()
	held, err := alpha.Lock("l").Acquire(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release(ctx)
	if _, err := alpha.Request(ctx, "bravo", transport.SubjectPing, nil); err != nil {
		t.Fatal(err)
	}
	for _, node := range c.Nodes() {
		for _, want := range []string{
			"kith_consensus_has_leader 1", "kith_consensus_connected_voters 3", "kith_locks 1", "kith_lock_waiters 0", `kith_gossip_members{status="alive"} 3`,
		} {
			c.Await(node.Name()+" reports "+want, func() bool { return strings.Contains(scrape(node), "\n"+want+"\n") })
		}
	}
	if text := scrape(alpha); !strings.Contains(text, `kith_request_seconds_bucket{peer="bravo",le="+Inf"} 1`) || strings.Contains(text, "kith_disk_sync_seconds_count 0") {
		t.Error(text)
	}
}
