package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// TestScenarios runs the scripts of testdata/scenarios in virtual time. Each begins with "nodes", which names the peers in
// the order of their PIDs. "start", "stop", "wipe" (a new disk) and "fail-disk" act on nodes; "peers" and "override" change
// what a node is configured with; "damage" cuts the identity of stopped nodes; "forget" makes members lose their state while they
// run; "wait" lets time pass and prints the state of all nodes that run.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			var w *simulation
			defer func() { w.end() }()
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				if d.Cmd == "nodes" {
					var names []string
					for _, arg := range d.CmdArgs {
						names = append(names, arg.Key)
					}
					w = newSimulation(t, 1, peersOf(names...))
					return ""
				}
				return w.command(d)
			})
		})
	})
}

func (w *simulation) command(d *datadriven.TestData) string {
	if d.Cmd == "wait" {
		pause, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			d.Fatalf(w.t, "%v", err)
		}
		synctest.Sleep(pause)
		return w.running()
	}
	if d.Cmd == "several-clusters" {
		w.several = true
		return ""
	}
	for _, arg := range d.CmdArgs {
		n := w.nodes[arg.Key]
		switch d.Cmd {
		case "start":
			n.start()
		case "stop":
			n.stop(false)
		case "wipe":
			n.stop(true)
			n.wipe()
		case "fail-disk":
			n.disk.Fail(memdisk.Sync, 1, syscall.EIO)
		case "damage":
			n.damaged = true
			if err := disk.WriteFile(n.disk.Mount(), filepath.Join(stateDir, identityFile), []byte("{")); err != nil {
				d.Fatalf(w.t, "%v", err)
			}
		case "forget":
			n.forget(errors.New("the log is damaged"))
		case "override":
			n.override = arg.Vals
		case "peers":
			var list []Peer
			for _, name := range arg.Vals {
				list = append(list, Peer{PID: uint32(1 + slices.Index(phonetic, name)), Name: name})
			}
			w.mu.Lock()
			n.list = list
			w.mu.Unlock()
			if b := n.bootstrapper(); b != nil {
				if err := b.SetPeers(list); err != nil {
					return err.Error()
				}
			}
		default:
			d.Fatalf(w.t, "unknown command")
		}
	}
	synctest.Wait()
	return ""
}

// running describes the nodes that run. It numbers the clusters.
func (w *simulation) running() (text string) {
	var clusters []string
	for _, n := range w.all() {
		if s := w.state(n.name); s.Phase != "down" {
			if s.ClusterID != "" && !slices.Contains(clusters, s.ClusterID) {
				clusters = append(clusters, s.ClusterID)
			}
			text += n.name + ": " + s.String() + "\n"
		}
	}
	for i, id := range clusters {
		text = strings.ReplaceAll(text, id, fmt.Sprintf("C%d", i+1))
	}
	return text
}

// scenario runs f in virtual time with a simulation of the named nodes, none of which is started.
func scenario(t *testing.T, f func(t *testing.T, w *simulation), names ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newSimulation(t, 1, peersOf(names...))
		defer w.end()
		f(t, w)
	})
}

func (w *simulation) expect(name string, phase Phase, words ...string) {
	w.t.Helper()
	synctest.Wait()
	s := w.state(name)
	if s.Phase != phase {
		w.t.Errorf("%s is %s, want %s%s", name, s.Phase, phase, w.states())
	}
	for _, text := range words {
		if !strings.Contains(s.String(), text) {
			w.t.Errorf("%s says %q, want %q in it", name, s, text)
		}
	}
}

func TestAlone(t *testing.T) {
	never := func(context.Context, string, []byte) ([]byte, error) {
		t.Error("a request was sent")
		return nil, errRefused
	}
	f, err := New(Config{Name: "alpha", Peers: peersOf("alpha"), Ask: never})
	if err != nil {
		t.Fatal(err)
	}
	id, err := f.Run(t.Context())
	if err != nil || id.RaftID != 1 || !validID(id.Record.ClusterID) || len(id.Record.Members) != 1 {
		t.Errorf("in memory: %+v, %v", id, err)
	}
	if err := f.SetPeers(peersOf("alpha", "bravo")); err == nil || !strings.Contains(err.Error(), "cluster of one") {
		t.Errorf("growing in memory: %v", err)
	}
	if _, err := New(Config{Name: "alpha", Peers: peersOf("alpha", "bravo"), Ask: never}); err == nil || !strings.Contains(err.Error(), "cluster of one") {
		t.Errorf("two in memory: %v", err)
	}
	store := InDirectory(freshDisk().Mount(), stateDir)
	var first Identity
	for i := range 2 {
		f, err := New(Config{Name: "alpha", Peers: peersOf("alpha"), Ask: never, Store: store})
		if err != nil {
			t.Fatal(err)
		}
		id, err := f.Run(t.Context())
		if err != nil || i == 1 && !id.Record.Same(first.Record) {
			t.Errorf("on disk, run %d: %+v, %v", i, id, err)
		}
		first = id
	}
	// Later the list has more peers. The node is a member already and sends no requests.
	f, err = New(Config{Name: "alpha", Peers: peersOf(phonetic[:3]...), Ask: never, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	if id, err := f.Run(t.Context()); err != nil || !id.Record.Same(first.Record) {
		t.Errorf("with others: %+v, %v", id, err)
	}
}

// TestTwoClusters: a new node that finds two clusters waits, and members report peers of another
// cluster.
func TestTwoClusters(t *testing.T) {
	logs := &lockedBuffer{}
	scenario(t, func(t *testing.T, w *simulation) {
		w.log = slog.New(slog.NewTextHandler(logs, nil))
		for _, name := range phonetic[:2] {
			w.nodes[name].list = []Peer{{1, name}}
			w.nodes[name].start()
			w.expect(name, Joined)
			w.nodes[name].stop(false)
			w.nodes[name].list = peersOf(phonetic[:3]...)
		}
		w.several = true
		for _, n := range w.all() {
			n.start()
			synctest.Wait() // charlie is last, and finds both clusters
		}
		time.Sleep(20 * time.Second)
		one, two := w.state("alpha").ClusterID, w.state("bravo").ClusterID
		w.expect("charlie", Waiting, "alpha: belongs to cluster "+one, "bravo: belongs to cluster "+two, "correct the peers list")
		alpha := w.nodes["alpha"].bootstrapper()
		logs.Reset()
		for range 3 {
			alpha.Met("bravo", two)
			alpha.Met("zulu", two) // not in the list
			alpha.Met("charlie", "")
		}
		w.expect("alpha", Joined, "bravo: belongs to cluster "+two, "correct the peers list")
		if n := strings.Count(logs.String(), "belongs to another cluster"); n != 1 {
			t.Errorf("logged %d times: %s", n, logs.String())
		}
		alpha.Met("bravo", one) // the conflict is resolved
		if s := alpha.State(); s.Err != nil || len(s.Waiting) > 0 {
			t.Errorf("still %v", s)
		}
		alpha.Met("bravo", two)
		alpha.SetPeers(peersOf("alpha"))
		if s := alpha.State(); s.Err != nil || len(s.Waiting) > 0 {
			t.Errorf("still %v", s)
		}
	}, phonetic[:3]...)
}

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func (b *lockedBuffer) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buf.Reset()
}

// TestWaitingIsLogged: the peers that a node waits for are logged at once, when they change, and once
// a minute.
func TestWaitingIsLogged(t *testing.T) {
	logs := &lockedBuffer{}
	scenario(t, func(t *testing.T, w *simulation) {
		w.log = slog.New(slog.NewTextHandler(logs, nil))
		lines := func(text string) int { return strings.Count(logs.String(), text) }
		w.nodes["alpha"].start()
		synctest.Wait()
		if lines("bravo=\"not answering") != 1 {
			t.Errorf("not at once: %s", logs.String())
		}
		time.Sleep(10 * time.Second)
		w.nodes["bravo"].start()
		time.Sleep(time.Second)
		if lines("charlie=\"not answering") != 3 { // on both
			t.Errorf("the change was not logged: %s", logs.String())
		}
		logs.Reset()
		time.Sleep(10 * time.Minute)
		if n := lines("charlie="); n < 18 || n > 20 {
			t.Errorf("%d lines in ten minutes by two nodes", n)
		}
	}, phonetic[:3]...)
}

// TestRunEndsWithItsContext: Run returns the cause of its context at any time.
func TestRunEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("enough")
		for _, after := range []time.Duration{0, 100 * time.Millisecond, 3 * time.Second} {
			f, err := New(Config{
				Name: "bravo", Peers: peersOf(phonetic[:3]...), Store: InDirectory(freshDisk().Mount(), stateDir),
				Ask: func(ctx context.Context, name string, _ []byte) ([]byte, error) {
					if name == "alpha" {
						return nil, errRefused
					}
					<-ctx.Done()
					return nil, ctx.Err()
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(after, func() { cancel(cause) })
			start := time.Now()
			if _, err := f.Run(ctx); err != cause || time.Since(start) != after {
				t.Errorf("%v after %v, want %v after %v", err, time.Since(start), cause, after)
			}
		}
	})
}

// TestAnswerOfAnotherNode: a response counts only if it comes from the node that was asked.
func TestAnswerOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, _ := bootstrapperWith(t, Identity{})
		f, err := New(Config{
			Name: "alpha", Peers: peersOf(phonetic[:4]...), Store: InDirectory(freshDisk().Mount(), stateDir),
			Ask: func(ctx context.Context, name string, q []byte) ([]byte, error) {
				if name == "delta" {
					return []byte("HTTP/1.1 400"), nil
				}
				return other.Answer(ctx, "alpha", q), nil // bravo answers for charlie
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		f.Run(ctx)
		if s := f.State().String(); !strings.Contains(s, `charlie: not answering: bravo answered instead`) {
			t.Error(s)
		}
	})
}

// TestCreateChecksAgain: a node that is about to save a new record notices a change of its list or of
// its promise.
func TestCreateChecksAgain(t *testing.T) {
	list := peersOf(phonetic[:7]...)
	theirs := recordOf(nil, phonetic[:5]...)
	for name, tc := range map[string]struct {
		change func(f *Bootstrapper)
		want   *Record
	}{
		"another list": {change: func(f *Bootstrapper) { f.SetPeers(list[:6]) }},
		"a promise": {
			change: func(f *Bootstrapper) {
				f.Answer(context.Background(), "bravo", message{
					Version: protocolVersion, Kind: promise, To: "alpha", ToDirectory: f.Identity().Directory, Record: theirs,
					From: report{Name: "bravo", Directory: directoryOf("bravo"), Promise: theirs},
				}.encode())
			},
			want: theirs,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var f *Bootstrapper
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				ask := func(_ context.Context, name string, b []byte) ([]byte, error) {
					q, err := decodeMessage(b)
					if err != nil || q.Kind != hello {
						return nil, fmt.Errorf("%s is asked to %s, %v", name, q.Kind, err)
					}
					if name == "golf" { // the last peer that is asked before the record is created
						tc.change(f)
					}
					return message{Version: protocolVersion, Kind: granted,
						From: report{Name: name, Directory: directoryOf(name), Plan: newPlan(list, nil)}}.encode(), nil
				}
				var err error
				f, err = New(Config{Name: "alpha", Peers: list, Store: InDirectory(freshDisk().Mount(), stateDir), Ask: ask})
				if err != nil {
					t.Fatal(err)
				}
				f.Run(ctx)
				if got := f.Identity().Promise; got != tc.want && !got.Same(tc.want) {
					t.Errorf("it is bound to %v, want %v", got, tc.want)
				}
			})
		})
	}
}
