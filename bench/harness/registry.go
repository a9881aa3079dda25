package harness

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"time"
)

// The benchmark runs its own binary as a child process for each server and each load generator. The
// child reads its Spec and then requests from standard input, and writes one reply to each request to
// file descriptor 3, all as JSON. Its other output goes to a log file. It exits at the end of its
// standard input.
const (
	childArg     = "child"
	childReplies = 3
)

// Spec describes a child process.
type Spec struct {
	Kind    string   // a key of Registry.Kinds
	Node    int      // index of a server in Members
	Members []Member // all servers of the cluster
	Conns   int      // connections of a load generator to each server
	Profile string   // directory for CPU profiles of jobs; "" for none
	// Replaces means that the server has no state and takes the place of one that was lost.
	Replaces bool `json:",omitempty"`
	// Fast means that the server is tuned to notice silent nodes as early as it can.
	Fast bool `json:",omitempty"`
}

// Member is a server of a cluster. Its ports are on the loopback interface. Not all systems use all
// of them.
type Member struct {
	Name   string
	Dir    string // for its state
	Client int    // port for clients; kith's message port
	Peer   int    // port for other members, TCP and UDP
	Extra  int    // kith's HTTP API; ZooKeeper's leader election
	// Relay is the address of a relay to the port Peer, "" if there is none.
	Relay string `json:",omitempty"`
}

// ClientAddr returns the address for clients.
func (m Member) ClientAddr() string { return loopback(m.Client) }

// PeerAddr returns the address for other members.
func (m Member) PeerAddr() string { return loopback(m.Peer) }

// AdvertisedAddr returns the address that other members dial.
func (m Member) AdvertisedAddr() string { return cmp.Or(m.Relay, m.PeerAddr()) }

// ExtraAddr returns the address of the extra port.
func (m Member) ExtraAddr() string { return loopback(m.Extra) }

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// IndexOf returns the index of the member with this name.
func IndexOf(members []Member, name string) (int, error) {
	i := slices.IndexFunc(members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return 0, fmt.Errorf("no member is called %q", name)
	}
	return i, nil
}

// Registry lists what the child processes of a benchmark can run. C is the client that jobs use.
type Registry[C Prober] struct {
	// Kinds starts a server or load generator and returns when it is ready. The client is nil if the
	// process cannot run jobs. The function that it returns stops it.
	Kinds map[string]func(context.Context, Spec) (C, func(), error)
	// Jobs returns a new job for a request, whose body is decoded into the job.
	Jobs map[string]func() Job[C]
}

// Job is work for a child process. Its fields and its result are transferred as JSON.
type Job[C any] interface {
	// Run does the work. Its context has no deadline: if the parent stops waiting, it kills the child.
	Run(ctx context.Context, client C) (any, error)
}

// Profiled is implemented by jobs that can write a CPU profile.
type Profiled interface {
	// ProfileName returns a name that is unique among the jobs of a process.
	ProfileName() string
}

// Prober returns the state of a cluster. Methods return [ErrUnsupported] if the client has no access
// to that information.
type Prober interface {
	// Probe does a small write through node.
	Probe(ctx context.Context, node int) error
	// Leader returns the index of the leader according to node.
	Leader(ctx context.Context, node int) (int, error)
	// Applied returns the progress of node's state, for comparison between the nodes of a cluster.
	Applied(ctx context.Context, node int) (uint64, error)
}

// ErrUnsupported is returned by methods of a [Prober].
var ErrUnsupported = errors.New("not supported by this process")

// NoProber is a [Prober] that supports nothing.
type NoProber struct{}

// Probe returns [ErrUnsupported].
func (NoProber) Probe(context.Context, int) error { return ErrUnsupported }

// Leader returns [ErrUnsupported].
func (NoProber) Leader(context.Context, int) (int, error) { return 0, ErrUnsupported }

// Applied returns [ErrUnsupported].
func (NoProber) Applied(context.Context, int) (uint64, error) { return 0, ErrUnsupported }

// Methods that all children support, in addition to the jobs. The first three call a Prober.
const (
	methodProbe   = "probe"
	methodLeader  = "leader"
	methodApplied = "applied"
	methodGC      = "gc"

	methodDelaySyncs = "delay-syncs"
)

// nodeArg is the body of requests to a Prober.
type nodeArg struct{ Node int }

type request struct {
	Method string
	Body   json.RawMessage `json:",omitempty"`
}

type reply struct {
	Error string          `json:",omitempty"`
	Body  json.RawMessage `json:",omitempty"`
}

// IsChild reports whether this process was started as a child.
func IsChild() bool { return len(os.Args) == 2 && os.Args[1] == childArg }

// Main is the main function of a child. It returns when the parent closes the child's standard input.
func (r Registry[C]) Main() error {
	// The parent kills a child whose replies have ended, so no finalizer may close them while it stops.
	replies := os.NewFile(childReplies, "replies")
	defer replies.Close()
	return r.serve(os.Stdin, replies)
}

func (r Registry[C]) serve(in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	requests := json.NewDecoder(bufio.NewReader(in))
	replies := json.NewEncoder(out)
	var s Spec
	if err := requests.Decode(&s); err != nil {
		return fmt.Errorf("reading the spec: %w", err)
	}
	start, ok := r.Kinds[s.Kind]
	if !ok {
		return fmt.Errorf("unknown kind of child %q", s.Kind)
	}
	client, stop, err := start(ctx, s)
	if err != nil {
		return errors.Join(err, replies.Encode(reply{Error: err.Error()}))
	}
	defer stop()
	for err = replies.Encode(reply{}); err == nil; {
		var q request
		if err = requests.Decode(&q); err != nil {
			break
		}
		var a reply
		result, failed := r.handle(ctx, s, q, client)
		if failed == nil && result != nil {
			a.Body, failed = json.Marshal(result)
		}
		if failed != nil {
			fmt.Fprintf(os.Stderr, "%s %s: %v\n", q.Method, q.Body, failed)
			a.Error = failed.Error()
		}
		err = replies.Encode(a)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (r Registry[C]) handle(ctx context.Context, s Spec, q request, client C) (any, error) {
	if q.Method == methodGC {
		debug.FreeOSMemory()
		return nil, nil
	}
	if q.Method == methodDelaySyncs {
		var d time.Duration
		if err := json.Unmarshal(q.Body, &d); err != nil {
			return nil, fmt.Errorf("%s: %w", q.Method, err)
		}
		return nil, delaySyncs(d)
	}
	if any(client) == nil {
		return nil, errors.New("this process runs no jobs")
	}
	switch q.Method {
	case methodProbe, methodLeader, methodApplied:
		return probe(ctx, q, client)
	}
	newJob, ok := r.Jobs[q.Method]
	if !ok {
		return nil, fmt.Errorf("unknown method %q", q.Method)
	}
	job := newJob()
	if err := json.Unmarshal(q.Body, job); err != nil {
		return nil, fmt.Errorf("%s: %w", q.Method, err)
	}
	if named, ok := job.(Profiled); ok && s.Profile != "" {
		stop, err := startProfile(filepath.Join(s.Profile, fmt.Sprintf("%s-%d-%s.pprof", s.Kind, s.Node, named.ProfileName())))
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	return job.Run(ctx, client)
}

// startProfile writes a CPU profile of this process until stop is called.
func startProfile(path string) (stop func(), err error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { pprof.StopCPUProfile(); f.Close() }, nil
}

func probe(ctx context.Context, q request, client Prober) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	var arg nodeArg
	if err := json.Unmarshal(q.Body, &arg); err != nil {
		return nil, fmt.Errorf("%s: %w", q.Method, err)
	}
	switch q.Method {
	case methodLeader:
		return client.Leader(ctx, arg.Node)
	case methodApplied:
		return client.Applied(ctx, arg.Node)
	}
	return nil, client.Probe(ctx, arg.Node)
}
