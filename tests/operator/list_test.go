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
	"github.com/kith-go/kith/internal/storage/safefile"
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

// editFile makes the edit in the file of one of these machines, however outdated the rest of it is.
// It returns the new content, or nil if no file has the entries as the cluster has them.
func (o *operator) editFile(e listEdit, machines ...*machine) *peers.Peers {
	for _, m := range shuffled(o.dice, machines) {
		if file := o.editFileOf(m, e); file != nil {
			return file
		}
	}
	return nil
}

func (o *operator) editFileOf(m *machine, e listEdit) *peers.Peers {
	defer o.lockFile(m)()

	file := m.readFile()
	if file == nil || !e.sameEntries(file, o.list) {
		return nil
	}
	if file = e.of(file); file.Validate() != nil || entry(file, m.name) == nil {
		return nil
	}

	o.journal.step("edit the file on %s: %v, now %v", m, e, names(file))
	o.writeFile(m, file)
	return file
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

// edit changes the list on the server, in a file or through the API. It returns the list that a new
// machine gets a copy of. The cluster may not have the change yet.
func (o *operator) edit(e listEdit) *peers.Peers {
	o.removed = append(o.removed, e.remove...)

	if o.server != nil {
		o.journal.step("edit the list on the server: %v", e)
		o.server.former = append(o.server.former, o.server.list.Swap(e.of(o.server.list.Load())))
		return nil
	}

	serving := slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool {
		return !m.enabled || entry(o.list, m.name) == nil || slices.Contains(o.removed, m.name)
	})
	if !o.dice.oneIn(4) {
		if file := o.editFile(e, serving...); file != nil {
			return file
		}
	}

	o.journal.step("edit the list through the API: %v", e)
	o.await("EditPeers succeeds", func() error {
		return o.ask(pick(o.faultDice, serving), func(ctx context.Context, node *kith.Node) error {
			return node.EditPeers(ctx, e.apply)
		})
	})
	return e.of(o.list)
}

// awaitEdit waits until the cluster has agreed on the edit.
func (o *operator) awaitEdit(e listEdit) {
	o.await(fmt.Sprint("the cluster has the edit ", e), func() error {
		if err := o.readList(); err != nil {
			return err
		}
		if !e.sameEntries(o.list, e.of(o.list)) {
			o.confirm(e)
			return fmt.Errorf("the list is %v", names(o.list))
		}
		return nil
	})
}

// confirm repeats an edit of a file through the API, on a machine whose status asks for that.
func (o *operator) confirm(e listEdit) {
	for _, m := range o.machines {
		if node := m.node(); o.server == nil && node != nil && strings.Contains(fmt.Sprint(node.Status().PeersConflicts), "confirm it") {
			err := o.ask(m, func(ctx context.Context, node *kith.Node) error { return node.EditPeers(ctx, e.apply) })
			o.journal.step("confirm %v on %s: %v", e, m, err)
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
	return nil
}

// checkList returns nil if the agreed list has all machines, and nothing that was removed.
func (o *operator) checkList() error {
	if err := o.readList(); err != nil {
		return err
	}

	for _, m := range o.machines {
		if p := entry(o.list, m.name); p == nil || p.ControlEndpoint() != m.controlAddr() {
			return fmt.Errorf("the list lacks %s at %s", m, m.controlAddr())
		}
	}
	for _, name := range names(o.list) {
		known := slices.ContainsFunc(o.all, func(m *machine) bool { return m.name == name })
		if !known || slices.Contains(o.removed, name) {
			return fmt.Errorf("the list has %s", name)
		}
	}
	if o.server != nil {
		if diff := o.list.Diff(o.server.list.Load()); !diff.Empty() {
			return fmt.Errorf("the server's list differs: %v", diff)
		}
	}
	return nil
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
