package discovery_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// checkAdvice fails the test unless the node's status names one command, and not the other.
func checkAdvice(t *testing.T, node *kith.Node, want, wrong string) {
	t.Helper()
	if problems := fmt.Sprint(node.Status().Problems); !strings.Contains(problems, want) || strings.Contains(problems, wrong) {
		t.Errorf("the problems are %s", problems)
	}
}

func TestRemovedNodeKnowsNoMember(t *testing.T) {
	long.Test(t)
	check := func(s *statefulSet, nodes []*kith.Node) {
		s.publishHosts(0, 1, 2, 3, 4, 5)
		for i, old := range nodes {
			sim.Must(s.t, old.Leave(s.t.Context()))
			nodes[i] = s.oneCluster(s.start(3 + i))[0]
			sim.Must(s.t, nodes[i].EditPeers(s.t.Context(), func(list *peers.Peers) error { return list.Remove(old.Name()) }))
			time.Sleep(10 * time.Second)
		}

		removed, _ := s.start(0)() // it does not become ready
		checkAdvice(s.t, removed, "kith reset --dir /state", "kith recover")

		removed.Close()
		delete(s.disks, 0)
		s.awaitHosts(append(nodes, s.oneCluster(s.start(0))...), 3, 4, 5, 0)
	}

	withStatefulSet(t, func(_ *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		// The nodes save the agreed list. Without it, app-0 would have no addresses for its members,
		// and might dial a present one, learn of its removal, and return by itself (S18).
		time.Sleep(5 * time.Second)
		check(s, nodes)
	})
	withWrittenFiles(t, "with a file", check)
}

// The state of a member may be the last one, also if it has joined at its start or meets a newer member.
func TestMemberWithoutMajorityIsNotToldToReset(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		closeReplicas(nodes[2:])
		s.publishHosts(0, 1, 2, 3)
		joined := s.oneCluster(s.start(3))[0]
		closeReplicas(nodes[:2])

		outdated, _ := s.start(2)() // it does not become ready
		checkAdvice(t, outdated, "kith recover", "kith reset")
		checkAdvice(t, joined, "kith recover", "kith reset")
	})
}
