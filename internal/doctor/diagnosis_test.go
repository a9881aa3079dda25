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

// stop makes charlie fail for the others.
func stop(nodes []Report, failure string) []Report {
	for i := range 2 {
		p := peer(nodes, i, "charlie")
		p.Control.Failure, p.Control.Error, p.Gossip = failure, "an error", "failed"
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
			peer(n, 0, "bravo").Control.Failure = "refused"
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
		}, "", []string{"problem quorum: there is no leader: writes wait for a majority of the voters alpha, bravo and charlie; not answering: bravo and charlie"}},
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
