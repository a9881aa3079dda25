package membership

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

// The members receive no packets, so only the direct announcements reach them.
func TestLeaveTellsEachMember(t *testing.T) {
	for name, key := range map[string][]byte{"plain": nil, "encrypted": bytes.Repeat([]byte{7}, 32)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				f.key = key
				nodes := f.start(listOf(4), numbered("peer", 4)...)
				f.awaitAgreement()
				for _, n := range nodes {
					n.deaf.Store(true)
				}
				nodes[3].kill()

				began := time.Now()
				f.leaveAll(nodes[:1])
				if took := time.Since(began); took > 10*time.Millisecond {
					t.Errorf("Leave takes %v", took)
				}
				for _, n := range nodes[1:3] {
					if m, _ := n.Member("peer-0"); m.Status != StatusLeft {
						t.Errorf("%s sees it as %v", n.id.Name, m.Status)
					}
				}
			})
		})
	}
}

// During a rotation of the key, a member answers with another key than this node's first one.
func TestAnswerWithOtherKey(t *testing.T) {
	former, next := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	message, err := Self{Cluster: "c", Key: next}.stateMessage(nil)
	if err != nil {
		t.Fatal(err)
	}
	answer := message[len("..c"):] // answers have no label

	if plain, err := (Self{Cluster: "c", Key: former, OtherKeys: [][]byte{next}}).decryptStream(answer); err != nil || plain[0] != stateMessageType {
		t.Errorf("with both keys: %q, %v", plain, err)
	}
	for length := range len(answer) + 1 {
		if _, err := (Self{Cluster: "c", Key: former}).decryptStream(answer[:length]); err == nil {
			t.Errorf("%d bytes are accepted without their key", length)
		}
	}
}
