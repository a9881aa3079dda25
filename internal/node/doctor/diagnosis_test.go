package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// healthyCluster returns the checkups of alpha, bravo and charlie, of which alpha leads.
func healthyCluster() []Report {
	names := []string{"alpha", "bravo", "charlie"}
	addr := map[string]string{"alpha": "10.0.0.1", "bravo": "10.0.0.2", "charlie": "10.0.0.3"}
	var nodes []Report
	for i, name := range names {
		c := kithtype.Checkup{
			Status:    kithtype.Status{Name: name, PID: uint32(i + 1), Version: "0.3.0", Dir: "/var/lib/kith/kith/" + name, PeersPath: "/etc/kith/peers.json"},
			Consensus: &kithtype.ConsensusStatus{State: "follower", Leader: "alpha", StateBytes: 1 << 20, Syncs: minSyncs}, StateLimit: 1 << 30,
			SyncP99: 4 * time.Millisecond, DiskFree: 10 << 30, OpenFiles: 40, MaxFiles: 1 << 19,
		}
		if name == "alpha" {
			c.Consensus.State = "leader"
		}
		for _, other := range names {
			c.Consensus.Members = append(c.Consensus.Members, kithtype.ConsensusMember{Name: other, Voter: true, Connected: true})
			if other != name {
				c.Peers = append(c.Peers, kithtype.PeerCheckup{
					Name: other, Gossip: "alive", Control: kithtype.PortCheckup{Address: addr[other] + ":7000"},
					Packets: kithtype.PortCheckup{Address: addr[other] + ":7000"}, Messages: kithtype.PortCheckup{Address: addr[other] + ":6000"},
				})
			}
		}
		nodes = append(nodes, Report{Checkup: c})
	}
	return nodes
}

// peer returns how the node number i reaches a peer.
func peer(nodes []Report, i int, name string) *kithtype.PeerCheckup {
	all := nodes[i].Peers
	return &all[slices.IndexFunc(all, func(p kithtype.PeerCheckup) bool { return p.Name == name })]
}

// fail makes all ports of a peer fail for the node number i.
func fail(nodes []Report, i int, name, failure string) *kithtype.PeerCheckup {
	p := peer(nodes, i, name)
	p.Control.Failure, p.Control.Error, p.Packets, p.Messages = failure, "an error", Port{}, Port{}
	return p
}

// stop makes charlie fail for the others.
func stop(nodes []Report, failure string) []Report {
	for i := range 2 {
		fail(nodes, i, "charlie", failure).Gossip = "failed"
		nodes[i].Consensus.Members[2].Connected = false
	}
	return nodes[:2]
}

func TestDiagnose(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(nodes []Report) []Report
		silent string
		want   []string // "level about: words", of all findings that are not ok
	}{
		{"a healthy cluster", func(n []Report) []Report { return n }, "", nil},
		{"a peer that does not run", func(n []Report) []Report { return stop(n, "refused") }, "charlie", []string{
			"problem connections: charlie does not run: nothing listens at 10.0.0.3:7000|systemctl start kith|kith peers remove charlie",
			"warning quorum: if one more voter fails, writes stop; not answering: charlie",
		}},
		{"a lost majority", func(n []Report) []Report {
			n = stop(n, "refused")[:1]
			fail(n, 0, "bravo", "refused")
			n[0].Consensus.State, n[0].Consensus.Leader, n[0].Consensus.Members[1].Connected = "candidate", "", false
			return n
		}, "", []string{
			"problem connections: bravo does not run|kith recover", "problem connections: charlie does not run|kith recover",
			"problem quorum: there is no leader|kith recover",
		}},
		{"a majority with empty disks", func(n []Report) []Report {
			n[0].Consensus.State, n[0].Consensus.Leader = "candidate", ""
			for i := 1; i < 3; i++ {
				n[0].Consensus.Members[i].Connected = false
				n[i].Consensus = &kithtype.ConsensusStatus{State: "joining"}
			}
			return n
		}, "", []string{"problem quorum: there is no leader, because these voters run without their former state: bravo and charlie|kith recover"}},
		{"a list that could form a second cluster", func(n []Report) []Report {
			n[0].Warnings = []string{"it can form a second cluster"}
			return n
		}, "", []string{"warning nodes: alpha: it can form a second cluster"}},
		{"a host that is down", func(n []Report) []Report { return stop(n, "silent") }, "charlie", []string{
			"problem connections: charlie does not answer at 10.0.0.3:7000: its host is down|kith peers remove charlie", "warning quorum: ",
		}},
		{"a peer with another key", func(n []Report) []Report { return stop(n, "key") }, "charlie", []string{
			"problem connections: charlie at 10.0.0.3:7000 has another cluster key than alpha and bravo|`scp /etc/kith/key charlie:/etc/kith/key`", "warning quorum: ",
		}},
		{"another program at its port", func(n []Report) []Report { return stop(n, "program") }, "charlie", []string{
			"problem connections: another program listens at 10.0.0.3:7000|ss -lntup", "warning quorum: ",
		}},
		{"the agent's own key is the other one", func(n []Report) []Report {
			for i := range n[0].Peers {
				n[0].Peers[i].Control.Failure = "key"
			}
			n[0].Consensus = &kithtype.ConsensusStatus{State: "bootstrapping"}
			return n[:1]
		}, "bravo charlie", []string{"problem connections: alpha has another cluster key than bravo and charlie: copy theirs to /etc/kith/key"}},
		{"a firewall between two nodes", func(n []Report) []Report {
			peer(n, 1, "charlie").Control.Failure = "silent"
			return n
		}, "", []string{"problem connections: bravo cannot reach charlie at 10.0.0.3:7000, and others can"}},
		{"a link between two followers", func(n []Report) []Report {
			fail(n, 1, "charlie", "silent")
			n[1].Consensus.Members[2].Connected = false
			return n
		}, "", []string{"problem connections: bravo cannot reach charlie", "warning quorum: the link between the voters bravo and charlie does not work"}},
		{"UDP is blocked", func(n []Report) []Report {
			peer(n, 0, "charlie").Packets.Failure, peer(n, 1, "charlie").Packets.Failure = "silent", "silent"
			return n
		}, "", []string{"problem connections: packets from alpha and bravo to charlie at 10.0.0.3:7000 get no answer; allow UDP"}},
		{"the message port is blocked", func(n []Report) []Report {
			peer(n, 0, "charlie").Messages.Failure = "silent"
			return n
		}, "", []string{"problem connections: alpha cannot send messages to charlie at 10.0.0.3:6000"}},
		{"a wrong suspicion", func(n []Report) []Report {
			peer(n, 1, "alpha").Gossip = "failed"
			return n
		}, "", []string{"warning connections: for bravo, alpha is failed, although it answers"}},
		{"an older release", func(n []Report) []Report { return n[:2] }, "charlie", []string{"warning connections: charlie runs and has sent no checkup"}},
		{"no leader", func(n []Report) []Report {
			for i := range n {
				n[i].Consensus.State, n[i].Consensus.Leader = "candidate", ""
				n[i].Consensus.Members[1].Connected, n[i].Consensus.Members[2].Connected = false, false
			}
			return n
		}, "", []string{"problem quorum: there is no leader, although a majority of the voters alpha, bravo and charlie runs|taking part: bravo and charlie"}},
		{"a majority that is silent", func(n []Report) []Report {
			n = stop(n, "silent")[:1]
			fail(n, 0, "bravo", "silent")
			n[0].Consensus.State, n[0].Consensus.Leader, n[0].Consensus.Members[1].Connected = "candidate", "", false
			return n
		}, "bravo charlie", []string{
			"problem connections: bravo does not answer|The majority is lost", "problem connections: charlie does not answer",
			"problem quorum: there is no leader: writes wait|not answering: bravo and charlie|repair the network",
		}},
		{"a paused process", func(n []Report) []Report {
			n = stop(n, "silent")
			peer(n, 0, "charlie").Control.Accepted, peer(n, 1, "charlie").Control.Accepted = true, true
			return n
		}, "charlie", []string{"problem connections: charlie accepts connections|paused", "warning quorum: if one more voter fails"}},
		{"a paused voter, whom a leader of an earlier release counts", func(n []Report) []Report {
			n = stop(n, "silent")
			n[0].Consensus.Members[2].Connected, n[0].Status.Missing = true, []kithtype.MissingPeer{{Name: "charlie"}}
			return n
		}, "charlie", []string{"problem connections: charlie does not answer", "warning quorum: if one more voter fails"}},
		{"a stalled voter", func(n []Report) []Report {
			n[2].Consensus.State, n[2].Consensus.Leader, n[2].Consensus.Stalled = "stalled", "", time.Minute
			n[2].Faults = []string{"its disk hangs"}
			return n
		}, "", []string{"problem nodes: charlie: its disk hangs", "warning quorum: if one more voter fails|without taking part: charlie"}},
		{"a node without the leader", func(n []Report) []Report {
			n[1].Consensus.Leader = ""
			return n
		}, "", []string{"problem nodes: bravo: no contact with the leader|network to alpha"}},
		{"large packets of one node", func(n []Report) []Report {
			peer(n, 2, "alpha").Large.Failure, peer(n, 2, "bravo").Large.Failure = "silent", "silent"
			peer(n, 0, "charlie").Messages.Failure = "silent"
			return n
		}, "", []string{"problem connections: large packets from charlie to alpha and bravo vanish|MTU"}},
		{"large packets to one node", func(n []Report) []Report {
			peer(n, 0, "charlie").Large.Failure, peer(n, 1, "charlie").Large.Failure = "silent", "silent"
			return n
		}, "", []string{"problem connections: large packets to charlie from alpha and bravo vanish"}},
		{"a handshake that is too large", func(n []Report) []Report {
			for i := range 2 {
				p := peer(n, i, "charlie")
				p.Control.Failure, p.Control.Accepted, p.Messages.Failure = "silent", true, "silent"
			}
			return n[:2]
		}, "charlie", []string{"problem connections: large packets between charlie and its peers (alpha and bravo) vanish"}},
		{"nodes that are far apart", func(n []Report) []Report {
			peer(n, 0, "charlie").Large.Took = time.Second
			return n
		}, "", nil},
		{"a link that is too slow", func(n []Report) []Report {
			peer(n, 0, "charlie").Large.Took, n[2].Consensus.Behind = time.Second, time.Minute
			return n
		}, "", []string{"problem connections: the link from alpha to charlie is too slow", "warning quorum: if one more voter fails"}},
		{"a blocked control port", func(n []Report) []Report {
			fail(n, 0, "charlie", "silent")
			fail(n, 1, "charlie", "silent")
			peer(n, 2, "alpha").Packets.Failure = "silent"
			return n
		}, "", []string{"problem connections: charlie runs, but alpha and bravo cannot reach its control port|firewall"}},
		{"DNS is down, and the addresses are known", func(n []Report) []Report {
			peer(n, 1, "alpha").Lookup = Port{Address: "a.example", Failure: "silent", Error: "DNS does not answer"}
			return n
		}, "", []string{"warning DNS: bravo cannot look up a.example: DNS does not answer|getent hosts a.example"}},
		{"DNS is down, and an address is not known", func(n []Report) []Report {
			fail(n, 1, "alpha", "other").Lookup = Port{Address: "a.example", Failure: "silent", Error: "DNS does not answer"}
			return n
		}, "", []string{"problem DNS: bravo cannot look up a.example"}},
		{"DNS has no name for a peer that is down", func(n []Report) []Report {
			n = stop(n, "other")
			for i := range n {
				peer(n, i, "charlie").Lookup = Port{Address: "c.example", Failure: "unknown"}
			}
			return n
		}, "charlie", []string{"problem connections: charlie does not answer, and DNS has no host c.example", "warning quorum: "}},
		{"a change that waits", func(n []Report) []Report {
			n[0].Consensus.Pending = []string{"a reason"}
			return n
		}, "", []string{"warning quorum: the leader waits before it changes the members: a reason"}},
		{"two nodes with the same fault", func(n []Report) []Report {
			n[0].Faults, n[2].Faults = []string{"the list is invalid"}, []string{"the list is invalid"}
			return n
		}, "", []string{"problem nodes: alpha and charlie: the list is invalid"}},
		{"an upgrade that is not complete", func(n []Report) []Report {
			n[1].Status.Version = "0.4.0"
			return n
		}, "", []string{"warning versions: the nodes run several versions: 0.3.0 on alpha and charlie, 0.4.0 on bravo"}},
		{"a wrong clock", func(n []Report) []Report {
			n[0].Ahead, n[1].Ahead, n[2].Ahead = -time.Millisecond, -4*time.Second, -3*time.Millisecond
			return n
		}, "", []string{"warning clocks: the clock of bravo is 4s behind the others|timedatectl"}},
		{"a slow disk that is almost full", func(n []Report) []Report {
			n[1].SyncP99, n[2].DiskFree = 250*time.Millisecond, 100<<20
			return n
		}, "", []string{
			"warning disks: one in 100 writes to the disk of bravo takes 250ms or more|iostat",
			"warning disks: the disk of charlie has 100 MiB left, and the node may need 258 MiB",
		}},
		{"a slow write after the start", func(n []Report) []Report {
			n[1].SyncP99, n[1].Consensus.Syncs = 250*time.Millisecond, minSyncs-1
			return n
		}, "", nil},
		{"few file descriptors", func(n []Report) []Report {
			n[1].OpenFiles, n[1].MaxFiles, n[2].MaxFiles = 9000, 10000, 1024
			return n
		}, "", []string{"warning files: bravo uses 9000 of 10000 file descriptors|LimitNOFILE", "warning files: charlie may use only 1024"}},
		{"too little memory for the quota", func(n []Report) []Report {
			n[0].MemoryLimit, n[0].MemoryCollected = 1600<<20, true
			n[1].MemoryLimit, n[1].MemoryCollected = 448<<20, true
			n[2].MemoryLimit = 2 << 30
			return n
		}, "", []string{"warning memory: bravo needs 1600 MiB|has 448 MiB|state_bytes=256MiB", "warning memory: charlie needs 3136 MiB|GOMEMLIMIT"}},
		{"short sessions on all nodes", func(n []Report) []Report {
			for i := range n {
				n[i].ElectionTimeout, n[i].SessionTTL = 100*time.Millisecond, time.Second
			}
			return n
		}, "", nil},
		{"short sessions beside the default", func(n []Report) []Report {
			n[0].ElectionTimeout, n[0].SessionTTL = 100*time.Millisecond, time.Second
			n[2].ElectionTimeout, n[2].SessionTTL = 100*time.Millisecond, 4*time.Second
			return n
		}, "", []string{"warning sessions: alpha has sessions of 1s|the voter bravo has an election timeout of 500ms"}},
		{"the quota of locks", func(n []Report) []Report {
			n[0].Consensus.StateBytes, n[0].LockBytes, n[0].LockLimit = 900<<20, 128<<20, 128<<20
			return n
		}, "", []string{"problem quota: locks, shards and sessions take 128.0 MiB of 128.0 MiB|`kith limits state_bytes=2048MiB`"}},
		{"the quota", func(n []Report) []Report {
			n[0].Consensus.StateBytes = 900 << 20
			return n
		}, "", []string{"warning quota: the keys take 900 of 1024 MiB|`kith limits state_bytes=2048MiB`"}},
	} {
		findings := Diagnose(tt.change(healthyCluster()), strings.Fields(tt.silent))
		var bad []string
		about := make(map[string]bool)
		for _, f := range findings {
			about[f.About] = true
			if f.Level != kithtype.LevelOK {
				bad = append(bad, f.Level+" "+f.About+": "+f.Text)
			}
		}
		matches := slices.EqualFunc(bad, tt.want, func(got, want string) bool {
			for i, words := range strings.Split(want, "|") {
				if !strings.Contains(got, words) || i == 0 && !strings.HasPrefix(got, words) {
					return false
				}
			}
			return true
		})
		if !matches || Healthy(findings) != (len(tt.want) == 0) {
			t.Errorf("%s:\ngot\n  %s\nwant\n  %s", tt.name, strings.Join(bad, "\n  "), strings.Join(tt.want, "\n  "))
		}
		if len(about) < 7 {
			t.Errorf("%s: only %d subjects: %+v", tt.name, len(about), findings)
		}
	}
}

// TestNoFalseComfort: doctor calls nothing OK that another finding contradicts.
func TestNoFalseComfort(t *testing.T) {
	nodes := healthyCluster()
	nodes[2].Consensus.Stalled = time.Minute
	fail(nodes, 1, "alpha", "other").Lookup = Port{Address: "a.example", Failure: "silent"}

	for _, f := range Diagnose(nodes, nil) {
		if f.Level == kithtype.LevelOK && slices.Contains([]string{"disks", "connections", "quorum"}, f.About) {
			t.Errorf("%+v", f)
		}
	}
}
