package power

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// errLost marks the evidence that a cut has lost or damaged data. A time-out is not evidence.
var errLost = errors.New("data was lost")

// plan describes a power cut.
type plan struct {
	work, fileSystem string
	at               moment // on the victim
	syncs            action // applies from the beginning of the phase until the cut
	committed        bool   // the file systems commit their journals just before a cut within the phase
}

// trial is a new cluster that undergoes one plan.
type trial struct {
	plan
	t        *testing.T
	machines []*machine // in random order
	victim   *machine   // the first of them
	writes   ledger
	caught   []string // see [trap.caught]; set by cut
}

// install creates n machines with empty disks. discovery returns the flags with which the node on a
// port finds the others.
func (tr *trial) install(n int, discovery func(list *peers.Peers, port uint16) []string) {
	list := new(peers.Peers)
	for i, name := range []string{"alpha", "bravo", "charlie"}[:n] {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: uint16(6001 + i)})
	}

	key := filepath.Join(tr.work, "key")
	for _, i := range rand.Perm(n) {
		peer := list.Peers[i]
		tr.machines = append(tr.machines, &machine{
			disk:  newDisk(tr.t, tr.fileSystem, filepath.Join(tr.work, peer.Name)),
			name:  peer.Name,
			flags: append(discovery(list, peer.Port), "--key-file", key),
		})
	}
	tr.victim = tr.machines[0]

	_, err := tr.victim.run("keygen", "--output", key)
	must(tr.t, err)
	tr.t.Cleanup(func() {
		tr.writes.stop()
		os.Remove(key)
	})
}

func (tr *trial) withPeersFile(list *peers.Peers, _ uint16) []string {
	path := filepath.Join(tr.work, "peers.json")
	must(tr.t, list.Dump(path))
	return []string{"--peers", path}
}

func withExpect(list *peers.Peers, port uint16) []string {
	flags := []string{"--expect", fmt.Sprint(len(list.Peers)), "--port", fmt.Sprint(port)}
	for _, p := range list.Peers {
		flags = append(flags, "--join", fmt.Sprint(p.IPAddr, ":", p.Port+1000)) // the control port
	}
	return flags
}

// form starts the machines, and waits until each has acknowledged writes and all of them vote.
func (tr *trial) form() {
	boot(tr.machines...)
	for _, m := range tr.machines {
		tr.writes.add(m)
		wait.Until(tr.t, m.name+" knows all voters", func() bool { return m.voters() == len(tr.machines) })
	}
}

// begin marks the beginning of the phase: the plan applies from now on.
func (tr *trial) begin() {
	tr.victim.trap.set(tr.at, tr.syncs)
	for _, m := range tr.machines[1:] {
		m.trap.set(nil, tr.syncs)
	}
}

// cut cuts the power of all machines at the planned moment, and fails the test if that never comes.
func (tr *trial) cut() { tr.cutAtLatest(func() bool { return false }) }

// cutAtLatest cuts the power of all machines at the planned moment, or when the phase is over.
func (tr *trial) cutAtLatest(over func() bool) {
	wait.Until(tr.t, fmt.Sprint(tr.victim.name, " syncs ", tr.at), func() bool { return tr.victim.trap.caught() != nil || over() })
	tr.caught = tr.victim.trap.caught()

	// At the end of the phase, a commit would hide that kith has not synced a directory.
	committed := tr.committed && tr.caught != nil
	tr.powerCycle(committed)

	when := "after the phase"
	if tr.caught != nil {
		when = "at the sync of " + strings.TrimPrefix(tr.caught[len(tr.caught)-1], tr.work+"/")
	}
	tr.t.Logf("cut %s; journals committed: %t; acknowledged writes: %d", when, committed, len(tr.writes.acknowledged()))
}

// powerCycle cuts the power of all machines now, and mounts their disks again. The programs end
// first, because in a real cut they cannot react to the errors of their disks.
func (tr *trial) powerCycle(commitJournals bool) {
	kill(tr.machines...)
	for _, m := range tr.machines {
		if commitJournals {
			m.commitJournal()
		}
		m.shutDown()
	}

	tr.writes.stop()
	for _, m := range tr.machines {
		m.trap.set(nil, perform)
		m.unmount()
		m.mount()
	}
}

// resume starts the machines. Each must have kept its state, have all acknowledged writes, and
// accept new ones.
func (tr *trial) resume(machines ...*machine) error {
	boot(machines...)
	for _, m := range machines {
		keys, err := m.keys(func() error { return checkIntact(machines) })
		if err == nil {
			err = keys.contain(tr.writes.acknowledged())
		}
		if err != nil {
			return fmt.Errorf("read from %s: %w", m.name, err)
		}
		tr.writes.add(m)
	}
	return nil
}

// resumeMajorityFirst resumes the victim and one other machine, and then the third. So a write that
// only the third has stored is lost.
func (tr *trial) resumeMajorityFirst() error {
	if err := tr.resume(tr.machines[:2]...); err != nil {
		return err
	}
	return tr.resume(tr.machines[2])
}

// checkIntact returns an error if an agent has rejected its state.
func checkIntact(machines []*machine) error {
	for _, m := range machines {
		if err := m.checkRunning(); err != nil {
			return err
		}
		if aside := glob(m.path(stateDir + "/*.lost-*")); aside != nil {
			return fmt.Errorf("%w: %s has set its state aside: %s", errLost, m.name, aside)
		}
	}
	return nil
}
