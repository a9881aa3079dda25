package state

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

func TestKeepLifetime(t *testing.T) {
	f := newFeed(t)
	session := f.session(1, "")
	f.ok(raiseFeature(LifetimeFeature - 1))
	f.ok(txn(opPutFor("k", "1", 100, session)))
	f.want(statepb.Result_INVALID, txn(opPutKeeping("k", "2")))

	f.ok(raiseFeature(LifetimeFeature))
	f.at(99)
	f.ok(txn(opPutKeeping("k", "3"), opPutKeeping("new", "4")))
	if item, _ := f.m.Get("k"); string(item.Value) != "3" || item.Expires != 100 || item.Session != session {
		t.Errorf("the key is %+v", item)
	}

	f.ok(endSession(session))
	if f.keys() != "new=4" {
		t.Errorf("the keys are %q", f.keys())
	}
}

// An entry has the effect that the level of its time gives it, also when it is replayed.
func TestAddGivesLifetime(t *testing.T) {
	for level, want := range map[uint64]string{
		LifetimeFeature - 1: "ephemeral=2 expiring=2 permanent=2",
		LifetimeFeature:     "ephemeral=2 expiring=2",
	} {
		f := newFeed(t)
		f.ok(raiseFeature(level))
		f.ok(txn(opPut("permanent", "1"), opPutFor("expiring", "1", 500, 0), opPutFor("ephemeral", "1", 0, f.session(1, ""))))
		for _, key := range []string{"permanent", "expiring", "ephemeral"} {
			f.ok(txn(opAddWithin(key, 1, 5, 10)))
		}

		if f.at(10); f.keys() != want {
			t.Errorf("level %d: the keys are %q, want %q", level, f.keys(), want)
		}
	}
}

// goldenLevel7 has all that feature level 7 adds to the log and to snapshots, by its encoding.
func goldenLevel7() map[string]proto.Message {
	return map[string]proto.Message{
		"12016b1a01764001": opPutKeeping("k", "v"),
		"08045009":         &statepb.Slot{Token: 4, LeadToken: 9},
	}
}

func TestGoldenLevel7(t *testing.T) {
	for golden, message := range goldenLevel7() {
		if data, err := proto.Marshal(message); hex.EncodeToString(data) != golden || err != nil {
			t.Errorf("%v is encoded as %x, %v", message, data, err)
		}
	}
}
