package systemd

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/kithtype"
)

const (
	// unitLimit is TimeoutStartSec, TimeoutStopSec and WatchdogSec of the unit.
	unitLimit = 2 * time.Second
	long      = 5 * time.Minute
)

// unit is a process with its node, and a model of the systemd that watches it.
type unit struct {
	*Service
	t      *testing.T
	ctx    context.Context // for kith.Start
	cancel context.CancelFunc

	mu        sync.Mutex // guards the fields below
	consensus kithtype.ConsensusStatus
	failure   string // of the peers' control ports
	isReady   bool
	status    string
	deadline  time.Time // of the start or the stop, zero in between
	fed       time.Time // the deadline of the watchdog
}

// machine has the state directory, which outlasts processes.
type machine struct {
	t      *testing.T
	dir    string
	booted time.Time
}

func virtual(t *testing.T, name string, fn func(*testing.T, *machine)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { fn(t, &machine{t, t.TempDir(), time.Now().Add(-time.Hour)}) })
	})
}

// start starts a process, up to its call of kith.Start.
func (m *machine) start() *unit {
	u := &unit{t: m.t, deadline: time.Now().Add(unitLimit), failure: "refused"}
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.Service = newService(u.ctx)
	u.ctx = duty.WithWaiting(u.ctx, u.waiting)
	u.notify, u.watchdog = u.receive, unitLimit

	u.run(record{filepath.Join(m.dir, recordFile), func() time.Duration { return time.Since(m.booted) }})
	return u
}

// serve starts a process whose node has this leader, or none, and lets it finish its set-up.
func (m *machine) serve(leader string) *unit {
	u := m.start()
	u.set(kithtype.ConsensusStatus{State: "follower", Leader: leader})
	u.Attach(u)
	u.SetUpDone()
	time.Sleep(time.Second)
	return u
}

func (u *unit) receive(message string) error {
	u.mu.Lock()
	defer u.mu.Unlock()

	for line := range strings.SplitSeq(message, "\n") {
		switch name, value, _ := strings.Cut(line, "="); name {
		case "READY":
			u.isReady, u.deadline = true, time.Time{}
		case "STOPPING":
			u.deadline = time.Now().Add(unitLimit)
		case "STATUS":
			u.status = value
		case "WATCHDOG":
			u.fed = time.Now().Add(unitLimit)
		case "EXTEND_TIMEOUT_USEC":
			micros, _ := strconv.Atoi(value)
			u.deadline = time.Now().Add(time.Duration(micros) * time.Microsecond)
		default:
			u.t.Errorf("unknown line %q", line)
		}
	}
	return nil
}

func (u *unit) set(c kithtype.ConsensusStatus) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.consensus = c
}

func (u *unit) Status() kithtype.Status {
	u.mu.Lock()
	defer u.mu.Unlock()
	return kithtype.Status{Name: "alpha", Consensus: new(u.consensus)}
}

func (u *unit) Checkup(context.Context) kithtype.Checkup {
	peer := kithtype.PeerCheckup{Control: kithtype.PortCheckup{Address: "peer:7000", Failure: u.failure}}
	observer := kithtype.PeerCheckup{Control: kithtype.PortCheckup{Address: "laptop:7000", Failure: "silent"}, Observer: true}
	return kithtype.Checkup{Peers: []kithtype.PeerCheckup{peer, peer, observer, observer, observer}}
}

func (u *unit) Context() context.Context { return context.Background() }

func (u *unit) Duties() *duty.Host {
	return &duty.Host{Log: slog.New(slog.DiscardHandler), CheckReady: func(context.Context) error {
		if u.Status().Consensus.Leader == "" {
			return errors.New("no quorum")
		}
		return nil
	}}
}

// survives lets time pass, and reports whether all deadlines of systemd were met.
func (u *unit) survives(d time.Duration) bool {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(time.Second)

		u.mu.Lock()
		late := time.Now().After(u.fed) || !u.deadline.IsZero() && time.Now().After(u.deadline)
		u.mu.Unlock()
		if late {
			return false
		}
	}
	return true
}

func (u *unit) mustSurvive(d time.Duration) {
	u.t.Helper()
	if !u.survives(d) {
		u.t.Error("systemd would kill the process")
	}
}

func (u *unit) want(ready bool, status string) {
	u.t.Helper()
	synctest.Wait()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.isReady != ready || !strings.Contains(u.status, status) {
		u.t.Errorf("ready is %t with the status %q, want %t with %q", u.isReady, u.status, ready, status)
	}
}

// stop takes this long, during which the node has no leader.
func (u *unit) stop(d time.Duration) {
	u.t.Helper()
	done := u.Stop()
	synctest.Wait()
	u.set(kithtype.ConsensusStatus{})
	u.mustSurvive(d)
	done()
	u.Close(nil)
}

func TestRestartIsHeld(t *testing.T) {
	for _, tc := range []struct {
		name   string
		before func(*machine)
		held   bool
	}{
		{"first start", func(*machine) {}, false},
		{"restart", func(m *machine) { m.serve("bravo").stop(0) }, true},
		{"slow stop", func(m *machine) { m.serve("bravo").stop(long) }, true},
		{"never had a majority", func(m *machine) { m.serve("").stop(0) }, false},
		{"stopped for a minute", func(m *machine) {
			m.serve("bravo").stop(0)
			time.Sleep(time.Minute)
		}, false},
		{"majority lost for a minute", func(m *machine) {
			u := m.serve("bravo")
			u.set(kithtype.ConsensusStatus{})
			u.mustSurvive(time.Minute)
			u.stop(0)
		}, false},
		{"reboot", func(m *machine) {
			m.serve("bravo").stop(0)
			time.Sleep(10 * time.Second)
			m.booted = time.Now()
		}, false},
		{"second attempt", func(m *machine) {
			m.serve("bravo").stop(0)
			u := m.serve("")
			u.mustSurvive(long)
			u.stop(0)
		}, true},
		{"after failed starts", func(m *machine) {
			m.serve("bravo").stop(0)
			for range 10 {
				m.start().Close(errors.New("no key"))
				time.Sleep(30 * time.Second)
			}
		}, true},
	} {
		virtual(t, tc.name, func(t *testing.T, m *machine) {
			tc.before(m)
			u := m.serve("")
			defer u.Close(nil)

			u.mustSurvive(long)
			u.want(!tc.held, "no leader")
			u.set(kithtype.ConsensusStatus{State: "follower", Leader: "bravo"})
			u.mustSurvive(5 * time.Second)
			u.want(true, "alpha is a follower of the leader bravo")
		})
	}
}

func TestRestartWithoutRecord(t *testing.T) {
	for failure, held := range map[string]bool{"": true, "key": true, "refused": false, "silent": false} {
		virtual(t, "peers "+failure, func(t *testing.T, m *machine) {
			m.lockState()
			m.wantHeld(held, failure)
		})
	}

	virtual(t, "after going back", func(t *testing.T, m *machine) {
		m.serve("bravo").stop(0)
		time.Sleep(time.Second)
		m.lockState()
		time.Sleep(long)
		m.wantHeld(true, "key")
	})
	virtual(t, "the last run has kept the record", func(t *testing.T, m *machine) {
		m.lockState()
		m.serve("").stop(0)
		m.wantHeld(false, "key")
	})
}

// lockState leaves in the state directory what the start of any node leaves there.
func (m *machine) lockState() {
	for _, name := range []string{"lock", statedir.OwnerFile} {
		path := filepath.Join(m.dir, name)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Now(), time.Now())); err != nil {
			m.t.Fatal(err)
		}
	}
}

// wantHeld starts a node without a leader, whose peers' control ports have this failure.
func (m *machine) wantHeld(held bool, failure string) {
	m.t.Helper()
	u := m.start()
	defer u.Close(nil)
	u.failure = failure
	u.Attach(u)
	u.SetUpDone()
	u.want(!held, "")
}

func TestStartWaitsForOtherMachines(t *testing.T) {
	for name, held := range map[string]bool{"first start": false, "restart": true} {
		virtual(t, name, func(t *testing.T, m *machine) {
			if held {
				m.serve("bravo").stop(0)
			}
			u := m.start()
			defer u.Close(nil)

			duty.ReportWaiting(u.ctx, "bravo is silent")
			u.want(false, "bravo is silent")
			u.mustSurvive(long)
			u.want(!held, "bravo is silent")
		})
	}
}

func TestTimeLimits(t *testing.T) {
	stalled := kithtype.ConsensusStatus{State: "stalled", Stalled: long, Problem: "fsync hangs"}

	virtual(t, "slow set-up", func(t *testing.T, m *machine) {
		u := m.start()
		defer u.Close(nil)
		duty.ReportWaiting(u.ctx, "only for a moment")
		u.Attach(u)
		u.mustSurvive(long)
		u.want(false, "setting up")
	})

	for name, hang := range map[string]func(*unit){
		"stalled in the set-up": func(u *unit) { u.set(stalled) },
		"stalled at work":       func(u *unit) { u.SetUpDone(); u.mustSurvive(long); u.set(stalled) },
		"stalled in the stop":   func(u *unit) { u.Stop(); u.mustSurvive(long); u.set(stalled) },
		"set-up ignores a stop": func(u *unit) { u.cancel() },
		"deferred call hangs":   func(u *unit) { u.Stop()(); u.mustSurvive(extension - time.Second) },
	} {
		virtual(t, name, func(t *testing.T, m *machine) {
			u := m.start()
			defer u.Close(nil)
			u.Attach(u)

			if hang(u); u.survives(2 * unitLimit) {
				t.Error("systemd would not end the process")
			}
		})
	}
}

func TestLastStatus(t *testing.T) {
	virtual(t, "error of the start", func(t *testing.T, m *machine) {
		u := m.start()
		u.Close(errors.New("no key\nREADY=1\x00\xff"))
		u.want(false, "cannot start: no key READY=1 ?")
	})
	virtual(t, "error of the program", func(t *testing.T, m *machine) {
		u := m.serve("bravo")
		u.Close(errors.New("password"))
		u.want(true, "failed; the log has the cause")
	})
}
