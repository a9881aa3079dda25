package state

import (
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// A prepared count takes effect with its list, and with no other.
func TestListCountCommitsWithItsList(t *testing.T) {
	set := func(revision uint64, entry string) *statepb.SetPeers {
		return &statepb.SetPeers{PeersRevision: revision, Peers: []*statepb.Peer{{Name: "a", Entry: []byte(entry)}}}
	}
	count := func(hash string) ListCount { return ListCount{Counted: map[string]string{"a": hash}} }

	for next, want := range map[string]string{"prepared": "new", "a command": "old"} {
		m, err := Bootstrap(&statepb.Cluster{
			Id:            "id",
			Feature:       Feature,
			Members:       []*statepb.Member{{RaftId: 1, Name: "a"}},
			NextMember:    2,
			Configuration: &statepb.Configuration{Voters: []uint64{1}},
		}, 1, 1)
		if err != nil {
			t.Fatal(err)
		}
		store := func(s StoredCount) statepb.Result_Code {
			return m.execute(StoreCount(s, ListPending{}), maxTxnRead, new(make(opResults, 3))).Message().GetCode()
		}
		m.setPeers(set(0, "first"))

		prepared := StoredCount{ListCount: count("old")}.Prepare(count("new"), set(1, "prepared"))
		if code := store(prepared); code != statepb.Result_OK || m.ListCount().Counted["a"] != "old" {
			t.Fatalf("before the list: %v, %+v", code, m.ListCount())
		}
		if code := store(prepared); code != statepb.Result_CONDITION_FAILED {
			t.Errorf("with an outdated revision: %v", code)
		}

		m.setPeers(set(1, next))
		if got := m.ListCount(); got.Counted["a"] != want || got.Provisional != (want == "new") {
			t.Errorf("after %s: %+v", next, got)
		}

		if m.ForgetListCount(); m.ListCount().Counted != nil || m.Cluster().GetPeersRevision() != 1 {
			t.Errorf("after a restore: %+v at revision %d", m.ListCount(), m.Cluster().GetPeersRevision())
		}
	}
}
