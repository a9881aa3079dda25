package supervise

import (
	"encoding/json"
	"io"
	"time"
)

// HolderArg is the first argument of a holder. A program that gets it calls [ConnectWatchdog] and
// then runs the rest of its command line.
const HolderArg = "__holder"

// Watchdog runs the program again as a holder, and ends the jobs of the holder if the holder is
// killed or hangs. All fields are required.
type Watchdog struct {
	// Note prints a warning.
	Note func(format string, args ...any)
	// CloseSession closes the session of a holder that was killed, after its jobs have ended. Only
	// ID, API, Token and the files are set.
	CloseSession func(Session)
	// LostCode is the exit code that means a lost session. The watchdog returns it for a holder that
	// was killed, and then resets the terminal, as it does when the holder ends with that code.
	LostCode int
}

// Holder is the connection of a holder to its watchdog. A process has at most one Holder, and only
// one [Supervisor] or [Runner] may use it at a time. nil means that there is no watchdog.
type Holder struct {
	conn          io.Writer
	orders        <-chan order
	watchdogGroup int // the process group of the watchdog
}

// report sends a report. It ignores errors, which mean that the watchdog has ended.
func (h *Holder) report(r report) {
	if h != nil {
		json.NewEncoder(h.conn).Encode(r)
	}
}

// report has all that a watchdog needs to act in place of its holder.
type report struct {
	Groups []int         `json:"groups"` // process groups of the jobs
	Marks  []string      `json:"marks"`  // of their descendants; see markVariable
	Left   time.Duration `json:"left"`   // until the deadline of the session
	Grace  time.Duration `json:"grace"`  // from the deadline until the cluster ends the session
	Stop   string        `json:"stop"`   // the stop script, "" for none
	Env    []string      `json:"env"`    // for the stop script

	// TokenFile and CAFile are copied from the Session.
	TokenFile string `json:"token_file"`
	CAFile    string `json:"ca_file"`
	// API, Token and Client are the address and the token of the agent, and the ID of the session.
	// Client is "" without a session, and while nothing runs under it.
	API    string `json:"api"`
	Token  string `json:"token"`
	Client string `json:"client"`
}

// order is a request of a watchdog to its holder. It is not a signal, because signals that are
// sent in quick succession can arrive in another order.
type order byte

const (
	sendReport  order = 'r'
	suspendJobs order = 's'
	resumeJobs  order = 'c'
)
