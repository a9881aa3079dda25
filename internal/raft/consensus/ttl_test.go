package consensus

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// TestTTL runs testdata/ttl.txt, which follows delays to the TTLs of sessions with the default settings.
// Each line of a "run" is a command of TestInteraction, or one of these:
//
//	open                 opens the session of each node
//	late DURATION NODE   delays the probes of the node's meter, and nothing else
//	fsync DURATION NODE  slows its disk
//	round DURATION       sets the round trip of all links
//	write DURATION       writes a key each second for so long, so that fsyncs are measured
//
// The output is the TTL that the log has for each node.
func TestTTL(t *testing.T) {
	long.Test(t)
	synctest.Test(t, func(t *testing.T) {
		e := ttlEnv{newEnv(t), make(map[string]*late.RunQueue), make(map[string]uint64)}
		e.configure = func(cfg *Config) {
			e.queues[cfg.Name] = new(late.RunQueue)
			meter := late.NewMeter(e.queues[cfg.Name].Wait)
			e.callers.Go(func() { meter.Run(t.Context()) })
			cfg.Late, cfg.SessionTTL, cfg.LongestTTL = meter, timeouts.UsualTTL, time.Minute
		}

		datadriven.RunTest(t, "testdata/ttl.txt", func(_ *testing.T, d *datadriven.TestData) string {
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				e.apply(words[0], words[1:])
			}
			return e.describeTTLs()
		})
	})
}

type ttlEnv struct {
	*env
	queues   map[string]*late.RunQueue // by node
	sessions map[string]uint64         // likewise
}

func (e ttlEnv) apply(command string, args []string) {
	duration := func() time.Duration {
		d, err := time.ParseDuration(args[0])
		e.check(err)
		return d
	}

	switch command {
	case "open":
		for _, name := range e.names() {
			s, err := e.running(name).Session(e.t.Context())
			e.check(err)
			e.sessions[name] = s.ID
		}
	case "late":
		e.queues[args[1]].SetDelay(duration())
	case "fsync":
		took := duration()
		e.node(args[1]).disk.OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Sync {
				time.Sleep(took)
			}
			return nil
		})
	case "round":
		e.network.SetDefault(memnet.Conditions{Delay: duration() / 2})
	case "write":
		for range duration() / time.Second {
			e.commit("a", put("key", "value"))
			time.Sleep(time.Second)
		}
	default:
		e.change(command, args)
	}
}

func (e ttlEnv) describeTTLs() string {
	var ttls []string
	e.running("a").View(func(m *state.Machine) {
		for _, name := range e.names() {
			s, _ := m.Session(e.sessions[name]) // a lost one shows as 0s
			ttls = append(ttls, fmt.Sprint(name, "=", time.Duration(s.TTL)*time.Millisecond))
		}
	})
	return strings.Join(ttls, " ")
}
