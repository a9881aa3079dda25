package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/kith-go/kith/bench/harness"
)

// site has the running processes of one system. Replicas serve streams at their extra ports. Redis
// has the client port of the first member.
type site struct {
	replicas []*harness.Child
	browsers *harness.Child
	pids     []int // of the replicas and Redis
}

func redisAddr(s harness.Spec) string { return s.Members[0].ClientAddr() }

// withSite calls do with new processes of a system, and then kills them.
func (b *bench) withSite(sys *harness.System, do func(*site) error) error {
	defer b.supervisor.KillAll()

	members, err := b.newMembers()
	if err != nil {
		return err
	}
	s := new(site)
	if !sys.IsKith() {
		server := exec.Command(b.redis, "--bind", "127.0.0.1", "--port", strconv.Itoa(members[0].Client), "--dir", members[0].Dir)
		redis, err := b.supervisor.StartCommand("redis", server)
		if err != nil {
			return err
		}
		s.pids = append(s.pids, redis.PID())
	}

	for i := range members {
		spec := harness.Spec{Kind: sys.Name, Node: i, Members: members, Profile: b.Profile}
		replica, err := b.supervisor.Start(fmt.Sprint(sys.Name, "-", i), spec)
		if err != nil {
			return err
		}
		s.replicas, s.pids = append(s.replicas, replica), append(s.pids, replica.PID())
	}
	if s.browsers, err = b.supervisor.Start(browsersKind, harness.Spec{Kind: browsersKind, Members: members}); err != nil {
		return err
	}

	for _, child := range append([]*harness.Child{s.browsers}, s.replicas...) {
		if err := child.Ready(harness.StartTimeout); err != nil {
			return err
		}
	}
	return do(s)
}

// newMembers returns free ports and empty directories for the replicas.
func (b *bench) newMembers() ([]harness.Member, error) {
	ports, err := harness.FreePorts(3 * harness.ClusterSize)
	if err != nil {
		return nil, err
	}

	members := make([]harness.Member, harness.ClusterSize)
	for i := range members {
		dir, err := os.MkdirTemp(b.dir, "replica")
		if err != nil {
			return nil, err
		}
		members[i] = harness.Member{
			Name:   fmt.Sprint("replica-", i),
			Dir:    dir,
			Client: ports[3*i],
			Peer:   ports[3*i+1],
			Extra:  ports[3*i+2],
		}
	}
	return members, nil
}

// open makes the browsers have these streams.
func (s *site) open(a audience) error {
	return s.browsers.Call(harness.StartTimeout, "open", openJob{a}, nil)
}
