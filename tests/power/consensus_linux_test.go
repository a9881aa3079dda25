package power

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/testutil/wait"
)

func firstStartWithPeersFile(tr *trial) error {
	tr.install(3, tr.withPeersFile)
	return firstStart(tr)
}

func firstStartWithExpect(tr *trial) error {
	tr.install(3, withExpect)
	return firstStart(tr)
}

// firstStart lasts until the victim acknowledges its first write.
func firstStart(tr *trial) error {
	tr.begin()
	boot(tr.machines...)
	tr.writes.repeat(tr.writes.write, tr.victim)
	tr.cutAtLatest(func() bool { return len(tr.writes.acknowledged()) > 0 })

	return tr.resume(tr.machines...)
}

// snapshot cuts the power while the nodes write snapshots and shorten their logs.
func snapshot(tr *trial) error {
	tr.install(3, tr.withPeersFile)
	tr.form()

	tr.begin()
	tr.writes.repeat(tr.writes.write, tr.machines...)
	tr.writes.repeat(writeBulk, tr.victim)
	tr.cut()

	return tr.resumeMajorityFirst()
}

// catchUp cuts the power while the victim receives and installs the leader's snapshot.
func catchUp(tr *trial) error {
	tr.install(3, tr.withPeersFile)
	tr.form()
	kill(tr.victim)

	// A node that restarts has only the entries after its snapshot, so it must send that.
	others := tr.machines[1:]
	formed := others[0].consensus().Applied
	tr.writes.repeat(writeBulk, others[0])
	for _, m := range others {
		wait.Until(tr.t, m.name+" has a snapshot", func() bool { return m.consensus().SnapshotIndex > formed })
	}
	tr.powerCycle(false)
	must(tr.t, tr.resume(others...))

	tr.begin()
	tr.writes.add(others[0])
	tr.writes.repeat(tr.writes.write, others...)
	boot(tr.victim)
	tr.cut()

	if draft := tr.caught[0]; !slices.ContainsFunc(others, func(m *machine) bool { return m.hasSent(draft, tr.victim) }) {
		tr.t.Fatalf("the cut has missed the catch-up: no node has sent %s", draft)
	}
	return tr.resumeMajorityFirst()
}

// hasSent reports whether the log of m shows that it is the source of another machine's draft.
func (m *machine) hasSent(draft string, to *machine) bool {
	var number, index uint64
	_, err := fmt.Sscanf(filepath.Base(draft), "%d-%x-", &number, &index)
	must(m.t, err)

	return slices.ContainsFunc(m.agent.output.Lines(), func(line string) bool {
		return strings.Contains(line, "sending a snapshot") && strings.Contains(line, fmt.Sprintf("to=%s index=%d ", to.name, index))
	})
}
