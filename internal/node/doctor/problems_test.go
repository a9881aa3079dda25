package doctor

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// TestProblemsOfOtherVoters: what the status of alpha says, by what it knows of bravo and charlie.
func TestProblemsOfOtherVoters(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	for _, tt := range []struct {
		name      string
		state     string
		leader    string
		gossip    membership.Status // of both, 0 if they were never seen
		dial      error             // the result of the last attempt to reach them
		connected bool
		want, not string // want has parts, separated by |
	}{
		{"all is well", "leader", "alpha", membership.StatusAlive, nil, true, "", "missing"},
		{"right after the bootstrap", "leader", "alpha", 0, refused, true, "", "missing"},
		{"an election", "candidate", "", membership.StatusAlive, nil, true, "no leader|the voters are alive", "recover"},
		{"alive and not heard", "candidate", "", membership.StatusAlive, nil, false, "no leader|does not hear from bravo, charlie", "recover"},
		{"right after a restart", "follower", "", 0, nil, false, "no leader|not contacted yet", "recover"},
		{"cut off", "candidate", "", membership.StatusFailed, context.DeadlineExceeded, false, "no leader|The majority is lost", "recover"},
		{"DNS fails", "candidate", "", membership.StatusFailed, &net.DNSError{IsTimeout: true}, false, "bravo at|repair DNS", "recover"},
		{"DNS has no names", "candidate", "", 0, &net.DNSError{IsNotFound: true}, false, "DNS does not have its name", "recover"},
		{"joining", "joining", "", membership.StatusAlive, nil, false, "not complete yet", "recover"},
		{"state lost", "lost", "", membership.StatusAlive, nil, false, "takes no part", "recover"},
		{"stalled", "stalled", "", membership.StatusAlive, nil, true, "has not run", "leader"},
		{"killed", "candidate", "", membership.StatusFailed, refused, false, "no leader|kith recover", "remove"},
		{"stopped", "candidate", "", membership.StatusLeft, nil, false, "no leader|kith recover", "remove"},
		{"joining a cluster that has stopped", "joining", "", 0, refused, false, "kith recover", "remove"},
	} {
		s := &kithtype.ConsensusStatus{State: tt.state, Leader: tt.leader, Waiting: []string{"bravo: no answer"}}
		if tt.state == "stalled" {
			s.Stalled, s.Problem = 1, "the Raft loop has not run"
		}

		list, members, seeds := new(peers.Peers), []membership.Member{}, []membership.SeedPeerState{}
		for i, name := range []string{"alpha", "bravo", "charlie"} {
			list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: fmt.Sprint("10.0.0.", i+1), Port: 6000})
			seeds = append(seeds, membership.SeedPeerState{SeedPeer: membership.SeedPeer{Name: name}, LastError: tt.dial})
			if tt.gossip != 0 || i == 0 {
				members = append(members, membership.Member{Name: name, Status: tt.gossip, Local: i == 0})
			}
			if tt.state != "joining" && tt.state != "lost" {
				s.Members = append(s.Members, kithtype.ConsensusMember{Name: name, Voter: true, Connected: tt.connected || i == 0})
			}
		}

		missing := WithoutRunning(Missing(list, members, seeds), s, new(Greetings))
		advice := MajorityAdvice(MajorityStopped(s, missing, len(list.Peers)))
		var p Problems
		p.AddConsensus(s, advice)
		p.AddMissing(missing, s)
		p.AddQuorum(s, missing, advice)

		text := strings.Join(p, "\n")
		for part := range strings.SplitSeq(tt.want, "|") {
			if !strings.Contains(text, part) || strings.Contains(text, tt.not) || (tt.want == "") != (text == "") {
				t.Errorf("%s: want %q and not %q in\n%s", tt.name, part, tt.not, text)
			}
		}
	}
}

func TestImpaired(t *testing.T) {
	unheard := []kithtype.ConsensusMember{{Name: "alpha", Voter: true}}
	heard := []kithtype.ConsensusMember{{Name: "alpha", Voter: true, Connected: true}, {Name: "bravo", Voter: true}}
	for _, tt := range []struct {
		name string
		s    kithtype.ConsensusStatus
		want bool
	}{
		{"well", kithtype.ConsensusStatus{Leader: "alpha", Members: heard}, false},
		{"no snapshot", kithtype.ConsensusStatus{Leader: "alpha", Members: heard, Problem: "snapshot"}, false},
		{"a new leader", kithtype.ConsensusStatus{Leader: "alpha", Members: unheard}, false},
		{"no leader", kithtype.ConsensusStatus{Members: unheard, Behind: 1}, false},
		{"large packets are lost", kithtype.ConsensusStatus{Leader: "alpha", Members: unheard, Problem: "MTU"}, true},
		{"behind", kithtype.ConsensusStatus{Leader: "alpha", Behind: 1}, true},
		{"writes wait", kithtype.ConsensusStatus{Leader: "alpha", WriteWait: 1}, true},
		{"stalled", kithtype.ConsensusStatus{Stalled: 1}, true},
		{"a full disk", kithtype.ConsensusStatus{Leader: "alpha", DiskFull: true}, true},
	} {
		if got := Impaired(&tt.s); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}
