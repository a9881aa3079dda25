package supervise

import (
	"crypto/rand"
	"os/exec"
	"slices"
	"syscall"
)

// markVariable is an environment variable with a different value for each job. Descendants inherit
// it, so it identifies their job even after their parents have ended.
const markVariable = "KITH_ANCESTOR"

// addMark adds a new mark to the environment of cmd, and returns it.
func addMark(cmd *exec.Cmd) string {
	mark := rand.Text()
	cmd.Env = append(cmd.Environ(), markVariable+"="+mark)
	return mark
}

// descendants are the processes of jobs that have left the job's process group but not its session,
// as timeout(1) does. The zero value finds none.
type descendants struct {
	table *processTable
	marks []string // of the jobs

	known  map[int]processInfo // the processes of the jobs at the last search, by ID
	groups map[int]bool        // the descendants' groups; true if a parent in another group runs
	asked  []int               // groups that have received SIGTERM
}

// search finds the current descendants of the jobs with these process groups.
func (d *descendants) search(jobs []int) {
	if d.table != nil {
		d.update(d.table.read(), jobs)
	}
}

func (d *descendants) update(session []processInfo, jobs []int) {
	var found []processInfo
	children := make(map[int][]processInfo)
	for _, p := range session {
		if slices.Contains(jobs, p.group) || slices.Contains(d.marks, p.mark) || d.known[p.id].started == p.started {
			found = append(found, p)
		} else {
			children[p.parent] = append(children[p.parent], p)
		}
	}

	d.known = make(map[int]processInfo)
	for i := 0; i < len(found); i++ {
		d.known[found[i].id] = found[i]
		found = append(found, children[found[i].id]...)
	}

	d.groups = make(map[int]bool)
	for _, p := range found {
		if !slices.Contains(jobs, p.group) && !p.holder {
			parent, runs := d.known[p.parent]
			d.groups[p.group] = d.groups[p.group] || runs && parent.group != p.group
		}
	}
}

// askOrphans sends SIGTERM, once, to each group whose parent has ended. A parent that still runs may
// be stopping its children in its own order.
func (d *descendants) askOrphans() {
	for group, hasParent := range d.groups {
		if !hasParent && !slices.Contains(d.asked, group) {
			d.asked = append(d.asked, group)
			signalGroup(group, syscall.SIGTERM)
		}
	}
}

// signal sends a signal to all groups of the last search.
func (d *descendants) signal(sig syscall.Signal) {
	for group := range d.groups {
		signalGroup(group, sig)
	}
}
