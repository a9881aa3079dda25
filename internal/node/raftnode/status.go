package raftnode

import (
	"cmp"
	"errors"
	"strings"

	"github.com/kith-go/kith/internal/base/listdiff"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
)

// Status does not block.
func (n *Node) Status() consensus.Status {
	n.mu.Lock()
	replica, err, problem, yielded := n.replica, n.err, n.problem, n.yielded
	n.mu.Unlock()
	if replica != nil {
		s := replica.Status()
		if b := n.bootstrap.State(); b.Err != nil && s.Problem == "" { // listed peers belong to other clusters
			s.Problem = strings.Join(waitingFor(b), "; ") + ": " + b.Err.Error()
		}
		n.addOwnObstacle(&s)
		return s
	}
	b := n.bootstrap.State()
	s := consensus.Status{State: "bootstrapping", ClusterID: b.ClusterID, Waiting: waitingFor(b), Problem: problem}
	if n.cfg.Observer {
		b, s = bootstrap.State{}, consensus.Status{State: "joining", Observer: true, Problem: problem}
	}
	switch b.Phase {
	case bootstrap.Joining, bootstrap.NotMember, bootstrap.Lost:
		s.State = string(b.Phase)
	}
	if b.Err != nil {
		s.Problem = cmp.Or(problem, b.Err.Error())
	}
	if yielded {
		s.State = "halted"
	}
	if err != nil {
		s.State, s.Problem = "lost", err.Error()
		if _, halted := errors.AsType[*consensus.HaltError](err); halted {
			s.State = "halted"
		}
	}
	return s
}

// OddLists returns the peers lists that keep the cluster from forming. They must not be changed. It does
// not block.
func (n *Node) OddLists() []listdiff.Odd { return n.bootstrap.State().OddLists }

// HasJustStarted: see [consensus.Replica.HasJustStarted].
func (n *Node) HasJustStarted() bool {
	replica := n.current()
	return replica != nil && replica.HasJustStarted()
}

// addOwnObstacle adds this node to s.UndetectableCrashes if the sentinel of a voter would not show its
// crash (S12).
func (n *Node) addOwnObstacle(s *consensus.Status) {
	if n.cfg.NoCrashDetection || n.cfg.RefusalMeansCrash {
		return
	}

	for _, m := range s.Members {
		if obstacle := crash.ObstacleOf(n.link.VerdictFor(m.Name)); m.Voter && obstacle != "" {
			if s.UndetectableCrashes == nil {
				s.UndetectableCrashes = make(map[string]string)
			}
			s.UndetectableCrashes[n.cfg.Name] = obstacle
		}
	}
}
