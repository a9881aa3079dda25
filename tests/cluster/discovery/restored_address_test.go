package discovery_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/disktest"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// withRestore loses all machines of three replicas, and restores their backup for the node called
// first, on the disk of replica 0.
func withRestore(t *testing.T, name, first string, fn func(*statefulSet)) {
	t.Run(name, func(t *testing.T) {
		scratch := t.TempDir()
		withStatefulSet(t, func(t *testing.T, s *statefulSet) {
			nodes := s.startOn(0, 1, 2)
			s.awaitHosts(nodes, 0, 1, 2)
			var file bytes.Buffer
			sim.Must(t, nodes[0].Backup(t.Context(), &file))
			closeReplicas(nodes)

			backup := sim.NoError(recovery.Open(bytes.NewReader(file.Bytes()), int64(file.Len())))
			dir := sim.NoError(backup.CreateDirectory(scratch, first))
			_, err := dir.StartCluster(time.Now())
			sim.Must(t, errors.Join(err, dir.Close()))

			s.disks = map[int]*memdisk.Disk{0: memdisk.New()}
			sim.Must(t, disktest.Import(s.disks[0].Mount(), s.config.Dir, scratch))
			s.config.NoBootstrap = true
			fn(s)
		})
	})
}

// The restored node is the only member, and the others become members only once they reach it.
func TestRestoreAtNewAddresses(t *testing.T) {
	long.Test(t)
	for name, hosts := range map[string][]int{
		"all":               {10, 11, 12},
		"the restored node": {10, 1, 2},
		"the others":        {0, 11, 12},
		"shuffled":          {1, 2, 0},
		"shifted":           {10, 0, 1},
	} {
		withRestore(t, name, "app-0", func(s *statefulSet) {
			s.awaitHosts(s.startOn(hosts...), hosts...)
		})
	}

	withRestore(t, "none, behind NAT", "app-0", func(s *statefulSet) {
		nodes := s.oneCluster(s.start(0, s.behindNAT(0)))
		time.Sleep(10 * time.Second)
		s.awaitHosts(append(nodes, s.oneCluster(s.start(1), s.start(2))...), 0, 1, 2)
	})
}

// A failed lookup does not show that Join has left the listed address. An unknown name does.
func TestRestoreWhileDNSFails(t *testing.T) {
	long.Test(t)
	for name, dns := range map[string]memnet.DNS{"error": {Failing: true}, "silence": {Silent: true}} {
		withRestore(t, name, "app-0", func(s *statefulSet) {
			s.publishHosts(0, 10, 1, 2)
			machine := s.network.Host(s.addr(10))
			restored := s.oneCluster(s.start(0, s.at(0, 10)))[0]
			machine.SetDNS(dns)
			s.start(1)

			time.Sleep(2 * time.Minute)
			if got, want := restored.Self().Host(), s.addr(0).String(); got != want {
				s.t.Fatalf("the node has moved from %s to %s", want, got)
			}
			if want := "cannot tell whether Config.Join"; !strings.Contains(s.logged(), want) {
				s.t.Errorf("no warning says %q", want)
			}

			s.publishHosts(10, 1, 2)
			machine.SetDNS(memnet.DNS{})
			s.start(2)
			wait.Until(s.t, "the node has moved", func() bool { return restored.Self().Host() == s.addr(10).String() })
		})
	}

	withRestore(t, "unknown name", "app-0", func(s *statefulSet) {
		s.config.Join += ",gone:7000"
		s.awaitHosts(s.startOn(10, 11, 12), 10, 11, 12)
	})
}

func TestUnlistedRestoreSaysWhyItWaits(t *testing.T) {
	long.Test(t)
	for name, want := range map[string]bool{"app-0": false, "other": true} {
		withRestore(t, name, name, func(s *statefulSet) {
			_, err := s.start(0, func(c *kith.Config) { c.Name = name })()
			warned := strings.Contains(s.logged(), "the backup's peers list does not have "+name)
			if warned != want || (err != nil) != want {
				s.t.Errorf("warning: %v, error: %v", warned, err)
			}
		})
	}
}
