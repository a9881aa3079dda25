package supervise

import (
	"encoding/json"
	"io"
	"time"
)

// Commands that run under a lock must end before anyone else can hold it, even if kith itself is killed or
// stopped (docs/safety.md, S14). So kith lock and kith run are two processes, and for the same reason kith serve:
//
//   - The watchdog is the one that the user has started. It starts the holder with the same
//     arguments, forwards signals to it, and ends with its exit code.
//   - The holder talks to the cluster and runs the jobs, each in a process group of its own. It
//     reports the groups and the deadline of its session to the watchdog.
//
// When the holder is killed or hangs, the watchdog ends the jobs, runs the stop script and closes
// the session. On Linux the kernel also kills the first process of each job with the holder
// (PDEATHSIG), in case both are killed at once. When the watchdog is killed, the holder does what
// SIGTERM makes it do. A holder that was stopped is continued.
//
// At a terminal, jobs can use it like other commands, see terminal_unix.go. Ctrl-Z stops the jobs
// and the watchdog, as the shell expects, while the holder renews the session and keeps the lock.
//
// Limits: a process that leaves its group (setsid) is not ended; that is how a start script starts
// a daemon, which the stop script stops. PDEATHSIG does not work for set-user-ID programs. Where
// there are no process groups (Windows) there is no watchdog. If all processes are frozen
// together, by a suspend or a hypervisor, jobs continue late, and only fencing tokens help.

// HolderArg, as the first argument, makes the program a holder. It is not for users.
const HolderArg = "__holder"

// report is what a watchdog must know to act in place of its holder.
type report struct {
	Groups []int         `json:"groups"` // process groups of the jobs
	Left   time.Duration `json:"left"`   // until the deadline of the session
	Grace  time.Duration `json:"grace"`  // from the deadline until the cluster ends the session
	Stop   string        `json:"stop"`   // the stop script, "" for none
	Env    []string      `json:"env"`    // for the stop script
	// API, Token and Client are the address and the token of the agent, and the ID of the session.
	// Client is "" without a session, and while nothing runs under it.
	API    string `json:"api"`
	Token  string `json:"token"`
	Client string `json:"client"`
}

// order is a request of a watchdog to its holder. It is not a signal, because signals that are sent in quick succession can be
// received in another sequence.
type order byte

const (
	sendReport  order = 'r'
	suspendJobs order = 's'
	resumeJobs  order = 'c'
)

// Holder connects a holder with its watchdog. A nil link has none.
type Holder struct {
	conn   io.Writer
	orders <-chan order
	group  int // the watchdog's process group
}

// report sends a report. If the watchdog has ended, errors are ignored.
func (l *Holder) report(r report) {
	if l != nil {
		json.NewEncoder(l.conn).Encode(r)
	}
}

// ReportGroups reports process groups that run without a session.
func (l *Holder) ReportGroups(groups []int) { l.report(report{Groups: groups}) }

// Watchdog is the configuration of a watchdog.
type Watchdog struct {
	Note         func(format string, args ...any)
	CloseSession func(Session)
	LostCode     int
}
