package state

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

func TestSetSessionTTL(t *testing.T) {
	f := newFeed(t)
	own, client := f.session(1, ""), f.session(1, "client")
	f.ok(txn(opPutFor("ephemeral", "v", 0, own)))

	f.ok(raiseFeature(StretchFeature - 1))
	f.want(statepb.Result_INVALID, setSessionTTL(own, 20_000))

	f.ok(raiseFeature(StretchFeature))
	shortest, longest := f.m.Limits().MinTtlMs, f.m.Limits().MaxTtlMs
	f.want(statepb.Result_INVALID, setSessionTTL(own, shortest-1))
	f.want(statepb.Result_INVALID, setSessionTTL(own, longest+1))
	f.want(statepb.Result_INVALID, setSessionTTL(client, 20_000))
	f.want(statepb.Result_NO_SESSION, setSessionTTL(12345, 20_000))

	revision, size := f.m.Revision(), f.m.Size()
	snapshot, before := f.m.Snapshot(), f.bytes()
	for _, ttl := range []uint64{longest, shortest} {
		f.ok(setSessionTTL(own, ttl))
		for _, m := range []*Machine{f.m, restored(t, f.bytes())} {
			if s, _ := m.Session(own); s.TTL != ttl || m.Revision() != revision || m.Size() != size {
				t.Errorf("TTL %d, revision %d, size %d; want %d, %d, %d", s.TTL, m.Revision(), m.Size(), ttl, revision, size)
			}
		}
	}
	if !bytes.Equal(snapshotBytes(t, snapshot), before) {
		t.Error("an earlier snapshot has changed")
	}

	f.ok(endSession(own))
	if f.m.Len() != 0 {
		t.Error("the key has outlived its session")
	}
}

func TestSetSessionTTLInFullState(t *testing.T) {
	f := newFeed(t)
	f.ok(raiseFeature(StretchFeature))
	own := f.session(1, "")

	f.ok(setLimits(&statepb.Limits{StateBytes: 1024}))
	for f.do(openSession(2, "", 10_000)).Code == statepb.Result_OK { // also fill the reserve
	}
	f.ok(setSessionTTL(own, 20_000))
}

func goldenSessionTTL() *statepb.Entry {
	return &statepb.Entry{Batches: []*statepb.Batch{{Commands: []*statepb.Command{setSessionTTL(7, 20_000)}}}}
}

// Stored logs contain these bytes.
func TestSetSessionTTLFormat(t *testing.T) {
	data, err := goldenSessionTTL().MarshalVT()
	if got, want := hex.EncodeToString(data), "1a0b1a09820106080710a09c01"; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// stretchingEntry returns a next entry for f that raises the level and stretches each session.
func stretchingEntry(f *feed) []byte {
	b := &statepb.Batch{Proposer: f.proposer, Commands: []*statepb.Command{numbered(f.seq+1, raiseFeature(StretchFeature))}}
	for s := range f.m.Sessions() {
		b.Commands = append(b.Commands, numbered(f.seq+1+s.ID, setSessionTTL(s.ID, 2*s.TTL)))
	}

	data, err := (&statepb.Entry{Term: f.term, Batches: []*statepb.Batch{b}}).MarshalVT()
	if err != nil {
		f.t.Fatal(err)
	}
	return data
}
