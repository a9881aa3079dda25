package operator_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/peers"
)

// listEdit is a change of a peers list. It can be applied twice.
type listEdit struct {
	remove []string
	put    []*peers.Peer
}

func (e listEdit) String() string {
	var parts []string
	for _, name := range e.remove {
		parts = append(parts, "-"+name)
	}
	for _, p := range e.put {
		parts = append(parts, fmt.Sprintf("+%s (pid %d, %s)", p.Name, p.PID, p.Host()))
	}
	return strings.Join(parts, " ")
}

// names returns the entries that e changes.
func (e listEdit) names() []string {
	return slices.Concat(e.remove, names(&peers.Peers{Peers: e.put}))
}

func (e listEdit) apply(list *peers.Peers) error {
	changed := e.names()
	list.Peers = slices.DeleteFunc(list.Peers, func(p *peers.Peer) bool { return slices.Contains(changed, p.Name) })
	for _, p := range e.put {
		list.Peers = append(list.Peers, p.Clone())
	}
	return nil
}

// of returns a changed copy of list.
func (e listEdit) of(list *peers.Peers) *peers.Peers {
	list = list.Clone()
	e.apply(list)
	return list
}

// sameEntries reports whether a and b agree on the entries that e changes.
func (e listEdit) sameEntries(a, b *peers.Peers) bool {
	return !slices.ContainsFunc(e.names(), func(name string) bool {
		p, q := entry(a, name), entry(b, name)
		return (p == nil) != (q == nil) || p != nil && (p.PID != q.PID || p.Host() != q.Host())
	})
}

// entry returns nil if the list lacks the name.
func entry(list *peers.Peers, name string) *peers.Peer {
	p, _ := list.Get(name)
	return p
}

func names(list *peers.Peers) []string {
	var all []string
	for _, p := range list.Sorted() {
		all = append(all, p.Name)
	}
	return all
}

// newEntry returns the entry of a new machine. Its PID is above all that joining nodes have chosen.
func (o *operator) newEntry(m *machine) *peers.Peer {
	return m.place(&peers.Peer{PID: uint32(100 * o.hosts), Name: m.name, Port: messagePort})
}

// readFile returns the peers file, or nil if there is no valid one.
func (m *machine) readFile() *peers.Peers {
	list, err := peers.LoadFrom(m.file)
	if err != nil || list.Validate() != nil {
		return nil
	}
	return list
}

// lockFile keeps the node of m from writing its peers file, as kith peers does, until unlock is
// called.
func (o *operator) lockFile(m *machine) (unlock func()) {
	lock, err := safefile.LockDir(o.t.Context(), filepath.Dir(m.defaultFile()))
	o.must(err)
	return func() { o.must(lock.Close()) }
}

// writeFile replaces the peers file of m, or removes it if list is nil.
func (o *operator) writeFile(m *machine, list *peers.Peers) {
	if list == nil {
		o.must(os.RemoveAll(m.defaultFile()))
		return
	}

	data, err := json.Marshal(list)
	o.must(err)
	m.file = m.defaultFile()
	o.must(os.WriteFile(m.file+".new", data, 0o644))
	o.must(os.Rename(m.file+".new", m.file))
}

func (o *operator) withFiles(machines []*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m.readFile() == nil })
}

// filesSuffice reports whether new files are a change of the majority, whoever votes.
func (o *operator) filesSuffice(e listEdit) bool {
	return o.isCounted(e) && !slices.ContainsFunc(o.machines, func(m *machine) bool {
		file := m.readFile()
		return file == nil || !e.sameEntries(file, o.list)
	})
}

// swapFile replaces the peers file of a machine that runs. It returns the former content, or nil,
// and changes nothing, if there is no valid one.
func (o *operator) swapFile(m *machine, list *peers.Peers) *peers.Peers {
	defer o.lockFile(m)()

	former := m.readFile()
	if former != nil {
		o.writeFile(m, list)
	}
	return former
}

// edit changes the list on the server, in the files or through the API. It returns the list that a new
// machine gets a copy of. The cluster may not have the change yet.
func (o *operator) edit(e listEdit) *peers.Peers {
	o.removed = append(o.removed, e.remove...)

	if o.server != nil {
		o.journal.step("edit the list on the server: %v", e)
		o.server.former = append(o.server.former, o.server.list.Swap(e.of(o.server.list.Load())))
		return nil
	}

	if o.filesSuffice(e) && !o.dice.oneIn(3) {
		list := e.of(o.intended())
		o.deploy(e, list)
		return list
	}

	o.journal.step("edit the list through the API: %v", e)
	o.commanded = append(o.commanded, e.names()...)
	o.await("EditPeers succeeds", func() error { return o.editPeers(e) })
	list := e.of(o.intended())
	if !o.dice.oneIn(3) {
		o.deploy(e, list)
	}
	return list
}

// intended returns o.list with the edits that the operator has made since.
func (o *operator) intended() *peers.Peers {
	e := listEdit{remove: o.removed}
	for _, m := range o.machines {
		if p := entry(m.original, m.name); p != nil && entry(o.list, m.name) == nil && !slices.Contains(o.removed, m.name) {
			e.put = append(e.put, p)
		}
	}
	return e.of(o.list)
}

// editPeers is kith peers on a machine that stays.
func (o *operator) editPeers(e listEdit) error {
	serving := slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool {
		return !m.enabled || entry(o.list, m.name) == nil || slices.Contains(o.removed, m.name)
	})
	if len(serving) == 0 {
		return errNoLeader
	}
	return o.ask(pick(o.faultDice, serving), func(ctx context.Context, node *kith.Node) error { return node.EditPeers(ctx, e.apply) })
}

// awaitEdit waits until the cluster has agreed on the edit.
func (o *operator) awaitEdit(e listEdit) {
	o.await(fmt.Sprint("the cluster has the edit ", e), func() error {
		if err := o.readList(); err != nil {
			return err
		}
		if !e.sameEntries(o.list, e.of(o.list)) {
			o.endWaits()
			return fmt.Errorf("the list is %v", names(o.list))
		}
		return nil
	})
}

// endWaits runs the command that the leader's status gives for each removal that waits. A patient
// operator lets the wait for a running machine pass.
func (o *operator) endWaits() {
	leader, _ := o.leader()
	if leader == nil {
		return
	}

	s := leader.node().Status()
	for _, f := range slices.Concat(s.Findings, s.Notices) {
		runs := slices.ContainsFunc(o.machines, func(m *machine) bool { return m.name == f.Subject && m.enabled })
		waits := f.Code == "peer-removal-held" || f.Code == "peer-leaving" && !(runs && o.patient)
		if waits && slices.Contains(o.removed, f.Subject) && strings.Contains(f.Text, "`kith peers remove "+f.Subject+"`") {
			o.journal.step("end the wait for %s: %v", f.Subject, o.editPeers(listEdit{remove: []string{f.Subject}}))
		}
	}
}

// remove is kith peers remove. It returns when the cluster has the edit.
func (o *operator) remove(names ...string) {
	e := listEdit{remove: names}
	o.edit(e)
	o.awaitEdit(e)
}

// removeRetired removes the entries of machines that do not exist any more.
func (o *operator) removeRetired() {
	list := o.list
	if o.server != nil {
		list = o.server.list.Load()
	}

	stale := names(list)
	for _, m := range o.machines {
		stale = without(stale, m.name)
	}
	if len(stale) > 0 {
		o.remove(stale...)
	}
}

// readList sets o.list to the list that the leader knows.
func (o *operator) readList() error {
	leader, _ := o.leader()
	if leader == nil {
		return errNoLeader
	}
	_, agreed, _ := leader.node().PeersLists()
	if agreed == nil {
		return fmt.Errorf("%s knows no agreed list", leader)
	}
	o.list = agreed.Clone()
	for _, name := range without(o.removed, o.gone...) {
		if entry(o.list, name) == nil {
			o.gone = append(o.gone, name)
		}
	}
	return nil
}

// checkList returns nil if the agreed list has all machines, and nothing that was removed.
func (o *operator) checkList() error {
	if err := o.readList(); err != nil {
		return err
	}

	for _, m := range o.machines {
		if p := entry(o.list, m.name); p == nil || p.ControlEndpoint() != m.controlAddr() {
			o.renameAgain(m)
			return fmt.Errorf("the list lacks %s at %s", m, m.controlAddr())
		}
	}
	for _, name := range names(o.list) {
		known := slices.ContainsFunc(o.all, func(m *machine) bool { return m.name == name })
		if !known || slices.Contains(o.removed, name) {
			o.endWaits()
			o.removeAgain(name)
			return fmt.Errorf("the list has %s", name)
		}
	}
	if o.server != nil {
		diff := o.list.Diff(o.server.list.Load())
		if o.forgetAfter > 0 { // the machines are listed, so these are retired ones
			diff.Added = nil
		}
		if !diff.Empty() {
			return fmt.Errorf("the server's list differs: %v", diff)
		}
	}
	return nil
}

// removeAgain corrects the files and repeats a removal, if outdated files have undone it.
func (o *operator) removeAgain(name string) {
	if entry(o.list, name) != nil && o.mayReturn[name] && o.filesKeep(name) {
		o.playAgain()
		o.journal.step("remove %s again: %v", name, o.editPeers(listEdit{remove: []string{name}}))
	}
}

// renameAgain corrects the files, if outdated ones have given m its former name.
func (o *operator) renameAgain(m *machine) {
	for _, name := range o.removed {
		if former := entry(o.list, name); former != nil && former.ControlEndpoint() == m.controlAddr() && o.mayReturn[name] && o.filesKeep(name) {
			renamed := former.Clone()
			renamed.Name = m.name
			o.played = append(o.played, listEdit{put: []*peers.Peer{renamed}})
			o.playAgain()
		}
	}
}

// wrongEntry lists a machine that does not exist, and removes it again, maybe on another machine.
func (o *operator) wrongEntry() bool {
	name, addr := o.newIdentity()
	e := listEdit{put: []*peers.Peer{o.newEntry(&machine{name: name, addr: addr})}}

	o.disturb()
	o.edit(e)
	o.awaitEdit(e)
	o.expectService(o.machines...)

	o.hesitate()
	o.disturb()
	o.remove(name)
	return true
}

// wrongList puts a list in place by mistake, and corrects that later. It must change nothing.
func (o *operator) wrongList() bool {
	wrong := &peers.Peers{}
	for i := range pick(o.dice, []int{0, 1, 3, 7, 7}) {
		wrong.Peers = append(wrong.Peers, &peers.Peer{
			PID:    uint32(i + 1),
			Name:   fmt.Sprint("other", i),
			IPAddr: fmt.Sprint("10.9.0.", i+1),
			Port:   messagePort,
		})
	}

	m := pick(o.dice, o.machines)
	if o.server != nil {
		right := o.server.list.Swap(wrong)
		o.journal.step("the server has the list %v", names(wrong))
		o.disturb()
		o.wait(o.dice.upTo(syncInterval))
		o.stop(m)
		o.start(m)
		o.awaitReady(o.machines...)

		o.journal.step("the server has the right list again")
		o.server.list.Store(right)
		return true
	}

	right := o.swapFile(m, wrong)
	if right == nil {
		return false
	}
	o.journal.step("the file on %s has the list %v", m, names(wrong))
	o.disturb(m)
	o.wait(o.dice.upTo(syncInterval / 10))
	o.expectService(o.machines...)

	o.journal.step("the file on %s is as before", m)
	defer o.lockFile(m)()
	o.writeFile(m, right)
	return true
}
