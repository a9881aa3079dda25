package main

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/harness/smoke"
	testprocess "github.com/kith-go/kith/internal/testutil/process"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	if !haveLibzmq {
		t.Skip("libzmq needs cgo")
	}
	ratio := func(name, rival string) string {
		return name + ` vs ` + rival + `: kith \d+/s ` + rival + ` \d+/s ratio \d+\.\d`
	}
	smoke.Run(t, []string{"-quick"}, []string{
		ratio(`requests c=1`, "nats"),
		ratio(`requests c=64`, "libzmq"),
		ratio(`requests c=64`, "grpc"),
		ratio(`requests of 64 KiB c=1`, "grpc"),
		ratio(`requests of 1 MiB c=1`, "tcp"),
		ratio(`publications 1 to 8`, "nats"),
		ratio(`encrypted requests c=64`, "libzmq"),
		ratio(`encrypted requests c=64`, "nats"),
		ratio(`encrypted requests of 1 MiB c=1`, "tcp"),
		ratio(`encrypted publications 1 to 8`, "nats"),
		`CPU per 10k requests c=64 vs nats: kith \S+ s nats \S+ s ratio \d+\.\d`,
		`peer killed to requests under way failed: kith \S+ ms grpc \S+ ms ratio \S+`,
		`peer killed to new requests failed: kith \S+ ms tcp \S+ ms ratio \S+`,
		`peer stopped to requests under way failed, in heartbeats: kith \S+`,
		`idle CPU of a node with 5 peers: kith \S+ %`,
		`memory per peer of a node with 5: kith \S+ KiB`,
		`threads of a node with 5 peers: kith \d+`,
	})
}

// TestSockets runs the rows whose clients are sockets of libzmq.
func TestSockets(t *testing.T) {
	if !haveLibzmq {
		t.Skip("libzmq needs cgo")
	}
	smoke.Run(t, []string{"-quick", "-systems", "kith,binary,libzmq", "-only", "^(DEALER requests c=64|encrypted SUB)"}, []string{
		`DEALER requests c=64 vs binary: kith \d+/s binary \d+/s ratio \d+\.\d`,
		`encrypted SUB publications 1 to 8 vs binary: kith \d+/s binary \d+/s ratio \d+\.\d`,
		`encrypted SUB publications 1 to 8 vs libzmq: kith \d+/s libzmq \d+/s ratio \d+\.\d`,
	})
}

// TestInterrupt: an interrupt ends all children, including those in C code.
func TestInterrupt(t *testing.T) {
	if !haveLibzmq {
		t.Skip("libzmq needs cgo")
	}
	smoke.Interrupt(t, []string{"-systems", "libzmq", "-time", "1h", "-only", "^requests c=1$"}, "requests plain", 2)
}

func TestOptions(t *testing.T) {
	o, err := parse([]string{"-quick", "-kills", "3", "-systems", "kith,nats"})
	if err != nil {
		t.Fatal(err)
	}
	if o.Kills != 3 || o.Rounds != 1 || o.peers != 5 || o.Conns != 1 || strings.Join(o.Systems, " ") != "kith nats" {
		t.Errorf("-quick with other flags: %+v", o)
	}
	if o, err = parse(nil); err != nil || o.Kills != 20 || o.peers != 100 || len(o.Systems) != 6 {
		t.Errorf("defaults: %+v, %v", o, err)
	}
	for _, args := range [][]string{{"-peers", "0"}, {"-systems", "etcd"}, {"-only", "("}, {"surplus"}} {
		if _, err := parse(args); err == nil {
			t.Errorf("no error for %q", args)
		}
	}
}

// TestWanted: -only selects the cases that the named metrics depend on, and no others.
func TestWanted(t *testing.T) {
	for _, test := range []struct{ only, want string }{
		{"^requests c=64 vs nats$", "plain requests kith 64, plain requests nats 64"},
		{"^CPU per 10k requests c=64 vs grpc$", "plain requests kith 64, plain requests grpc 64"},
		{"^CPU per 10k requests c=1 vs grpc$", ""},
		{"^encrypted requests of 1 MiB c=1 vs tcp$", "encrypted requests of 1 MiB kith 1, encrypted requests of 1 MiB tcp 1"},
		{"^publications 1 to 8$", "plain publications 1 to 8 kith 1, plain publications 1 to 8 nats 1, plain publications 1 to 8 grpc 1, plain publications 1 to 8 tcp 1"},
		{"^peer killed", ""},
	} {
		o, err := parse([]string{"-only", test.only, "-systems", "kith,nats,grpc,tcp"})
		if err != nil {
			t.Fatal(err)
		}
		b := &bench{options: o}
		for _, system := range o.Systems {
			b.systems = append(b.systems, &harness.System{Name: system})
		}
		var got []string
		for _, r := range grid(o) {
			for _, sys := range b.systems {
				for _, n := range r.callers {
					if m := (harness.Case{System: sys, Op: r.op, Variant: r.at, Callers: n}); b.wanted(m) {
						got = append(got, strings.Join([]string{string(m.Variant), m.Op, sys.Name, strings.TrimPrefix(rateName(harness.Case{Callers: n}, ""), " c=")}, " "))
					}
				}
			}
		}
		if got := strings.Join(got, ", "); got != test.want {
			t.Errorf("-only %q measures %q, want %q", test.only, got, test.want)
		}
	}
}

// localPublisher publishes to subscribers in the same process, one of which loses messages.
type localPublisher struct {
	harness.NoProber
	acks  *acks
	loses int
	sent  int
}

func (s *localPublisher) publisher(int) func() error {
	return func() error {
		s.sent++
		for i := range subscribers {
			if i != 3 || s.loses == 0 || s.sent%s.loses != 0 {
				s.acks.received(i, nil)
			} else {
				s.acks.received(i, errors.New("lost"))
			}
		}
		return nil
	}
}

// TestPublishJob: only messages that all subscribers received count, and a lost message is an
// error.
func TestPublishJob(t *testing.T) {
	for _, loses := range []int{0, 1000} {
		a, err := newAcks()
		if err != nil {
			t.Fatal(err)
		}
		q := &publishJob{Loop: harness.Loop{Warmup: 10 * time.Millisecond, Window: 200 * time.Millisecond}, Size: 128, Acks: a.addresses()[0].Port}
		p := &localPublisher{acks: a, loses: loses}
		result, err := q.Run(t.Context(), p)
		a.close()
		if (err == nil) != (loses == 0) {
			t.Errorf("every %dth message lost: error %v", loses, err)
		}
		if err != nil {
			continue
		}
		if done := result.(*harness.Sample).Done(); done == 0 || done%publishBatch != 0 || done > uint64(p.sent) {
			t.Errorf("%d of %d publications counted", done, p.sent)
		}
	}
}

// fakeRequester is a client whose requests fail when the server's process has ended.
type fakeRequester struct {
	harness.NoProber
	requester
	died  <-chan struct{}
	early error // returned by requests before that, if not nil
	tries atomic.Int32
}

func (m *fakeRequester) requestHang(context.Context) error {
	if m.early != nil {
		return m.early
	}
	<-m.died
	time.Sleep(20 * time.Millisecond)
	return errors.New("the server has died")
}

func (m *fakeRequester) requestNow(context.Context) error {
	m.tries.Add(1)
	select {
	case <-m.died:
		return errors.New("the server has died")
	default:
		return nil
	}
}

// TestFailureJob: the times start with the signal, and earlier failures are errors.
func TestFailureJob(t *testing.T) {
	for _, early := range []error{nil, errors.New("refused")} {
		victim := testprocess.Start(t, exec.Command("sleep", "60"))
		m := &fakeRequester{died: victim.Ended(), early: early}
		q := &failureJob{PID: victim.PID(), Signal: syscall.SIGKILL, Pending: 5, Before: 20 * time.Millisecond, Limit: harness.RecoveryTimeout}
		result, err := q.Run(t.Context(), m)
		if early != nil {
			if err == nil {
				t.Error("no error although requests failed before the signal")
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if n := result.(*failureResult); n.Pending < 20*time.Millisecond || n.New > n.Pending || m.tries.Load() == 0 {
			t.Errorf("got %+v after %d requests", n, m.tries.Load())
		}
	}
}
