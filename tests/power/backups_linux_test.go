package power

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// These phases use a cluster of one, where no other node can make up for a loss.

// withBackup forms a cluster, saves a backup on its disk, and writes once more. It returns the path
// and the content of the backup.
func (tr *trial) withBackup() (string, entries) {
	tr.install(1, tr.withPeersFile)
	tr.form()

	m := tr.victim
	file, saved := m.path("kith.backup"), tr.writes.acknowledged()
	_, err := m.run("backup", file, "--api", m.socket())
	must(tr.t, err)

	tr.writes.add(m)
	return file, saved
}

// cutCommand runs a command as the phase, and reports whether it has succeeded before the cut.
func (tr *trial) cutCommand(args ...string) (done bool) {
	tr.begin()
	p := tr.victim.start(args...)
	tr.cutAtLatest(p.hasEnded)

	if tr.caught == nil {
		must(tr.t, p.err)
	}
	return p.err == nil
}

// backup replaces a backup. The file stays whole, and is the new one if the command has succeeded.
func backup(tr *trial) error {
	file, saved := tr.withBackup()
	if tr.cutCommand("backup", file, "--api", tr.victim.socket()) {
		saved = tr.writes.acknowledged()
	}
	return tr.victim.checkRestores(file, saved)
}

// scheduledBackup cuts the power while a node replaces the only backup that it keeps.
func scheduledBackup(tr *trial) error {
	tr.install(1, tr.withPeersFile)
	tr.form()
	m, saved := tr.victim, tr.writes.acknowledged()
	kill(m)

	usual := m.flags
	m.flags = append(m.flags, "--backup-dir", m.path(backupDir), "--backup-every", "1s", "--backup-keep", "1")
	tr.begin()
	boot(m)
	tr.writes.repeat(tr.writes.write, m)
	tr.cut()
	m.flags = usual

	files := glob(m.path(backupDir + "/kith-*"))
	if files == nil {
		return fmt.Errorf("%w: no backup is left", errLost)
	}
	err := tr.resume(m)
	for _, file := range files {
		err = errors.Join(err, m.checkRestores(file, saved))
	}
	return err
}

func restoreOnNewMachine(tr *trial) error {
	file, saved := tr.withBackup()
	m := tr.victim
	kill(m)
	must(tr.t, os.RemoveAll(filepath.Dir(m.path(stateDir))))
	m.commitJournal()

	if tr.cutCommand(m.restoreCommand(file)...) {
		return m.checkServes(saved)
	}

	// A node cannot know of a restore that has left no trace.
	if !slices.ContainsFunc(glob(m.path(stateDir+"/*")), func(path string) bool { return filepath.Base(path) != "lock" }) {
		return m.checkRestores(file, saved)
	}
	return errors.Join(m.checkStopsOrServes(saved), m.checkRestores(file, saved))
}

func restoreOverState(tr *trial) error {
	file, saved := tr.withBackup()
	m := tr.victim
	kill(m)

	if tr.cutCommand(m.restoreCommand(file, "--replace")...) {
		return m.checkServes(saved)
	}
	return errors.Join(m.checkStopsOrServes(saved, tr.writes.acknowledged()), m.checkRestores(file, saved))
}

func (m *machine) restoreCommand(file string, flags ...string) []string {
	return append([]string{"restore", file, "--dir", m.path(stateDir), "--name", m.name, "--yes"}, flags...)
}

// content runs the agent until it has read the ledger's keys.
func (m *machine) content() (entries, error) {
	boot(m)
	defer kill(m)
	return m.keys(m.checkRunning)
}

// checkServes returns an error unless the agent starts with exactly one of the allowed contents.
func (m *machine) checkServes(allowed ...entries) error {
	keys, err := m.content()
	if err == nil && !slices.ContainsFunc(allowed, func(e entries) bool { return maps.Equal(e, keys) }) {
		return fmt.Errorf("%w: the node serves %v, want one of %v", errLost, keys, allowed)
	}
	return err
}

// checkStopsOrServes is checkServes, but the agent may also refuse to start, and name "kith restore".
func (m *machine) checkStopsOrServes(allowed ...entries) error {
	err := m.checkServes(allowed...)
	if errors.Is(err, errExited) && m.agent.err != nil && m.agent.output.Contains("kith restore") {
		return nil
	}
	return err
}

// checkRestores restores a backup, and returns an error unless the agent then has at least want.
func (m *machine) checkRestores(file string, want entries) error {
	kill(m)
	if out, err := m.run("backup", "--verify", file); err != nil {
		return fmt.Errorf("%w: %s", errLost, out)
	}
	if out, err := m.run(m.restoreCommand(file, "--replace")...); err != nil {
		return fmt.Errorf("restore after the cut: %w: %s", err, out)
	}

	keys, err := m.content()
	if err != nil {
		return err
	}
	return keys.contain(want)
}
