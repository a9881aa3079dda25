package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

func TestDeprecatedFormsAreHidden(t *testing.T) {
	for line, hidden := range map[string][]string{
		"--help":                {"break", "demo", "founders", "--keep"},
		"agent --help":          {"founders"},
		"call --help":           {"PEER SUBJECT"},
		"__complete b":          {"break"},
		"__complete d":          {"demo"},
		"__complete agent --fo": {"founders"},
		"__complete --":         {"founders", "keep"},
	} {
		out := cli(t, strings.Fields(line)...).want(t, exitOK).out
		for _, word := range hidden {
			if strings.Contains(out, word) {
				t.Errorf("kith %s shows %q", line, word)
			}
		}
	}
}

func TestBreak(t *testing.T) {
	t.Parallel()
	api, node := keyAgent(t)
	held, err := node.Lock("nightly").Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	r := cli(t, "-api", api, "break", "lock", "nightly", "-json").want(t, exitOK)
	revoked := decode[struct{ Token uint64 }](t, r.out)
	if revoked.Token != uint64(held.Token()) || r.err != "" {
		t.Errorf("kith break prints %q and %q, want the token %d only", r.out, r.err, held.Token())
	}
	wait.Until(t, "the holder is asked to release", func() bool { return held.Context().Err() != nil })

	cli(t, "break", "group", "empty", "--api", api).want(t, exitAbsent)
	cli(t, "break", "nightly").want(t, exitUsage, "lock NAME")
}

// TestFounders forms a cluster although one of its three peers never starts.
func TestFounders(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writePeers(t, dir, "alpha", "bravo", "charlie")

	var api string
	for _, name := range []string{"alpha", "bravo"} {
		agent := launch(t, dir, "-founders", "alpha", "agent", "--founders=bravo",
			"--name", name, "--dir", name, "--http", "127.0.0.1:0", "--http-open", "--json")
		api = agent.ready(t).HTTP
	}

	wait.Until(t, "a write succeeds", func() bool { return cli(t, "set", "k", "v", "--api", api).code == exitOK })
}

// handleWithLabel makes a node reply with a label and the body, and returns the number of calls.
func handleWithLabel(t *testing.T, node *kith.Node, subject, label string) *atomic.Int32 {
	t.Helper()
	calls := new(atomic.Int32)
	err := node.Handle(subject, func(_ context.Context, m transport.Message) (transport.Message, error) {
		calls.Add(1)
		return transport.Message{Body: []byte(label + ":" + string(m.Body) + m.Header["mark"])}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return calls
}

func TestCallWithPeerArgument(t *testing.T) {
	t.Parallel()
	api, bravo := messageAgents(t)
	call := func(line string) result {
		return cliWith(t, "input", map[string]string{"KITH_API": api}, strings.Fields("call "+line)...)
	}
	calls := handleWithLabel(t, bravo, "echo", "echo")

	for line, want := range map[string]string{
		"bravo echo text":                  "echo:text",
		"bravo echo":                       "echo:input",
		"bravo echo -":                     "echo:input",
		"bravo echo --fail-fast":           "echo:input",
		"bravo echo -timeout 1m":           "echo:input",
		"bravo echo -header mark=!":        "echo:input!",
		"alpha kith.ping":                  "input",
		"bravo echo text --header=mark=!":  "echo:text!",
		"--timeout 1m -- bravo echo -text": "echo:-text",
	} {
		if r := call(line).want(t, exitOK); r.out != want || r.err != "" {
			t.Errorf("kith call %s prints %q and %q, want %q", line, r.out, r.err, want)
		}
	}

	reply := decode[callReply](t, call("bravo echo --json").want(t, exitOK).out)
	if reply.Peer != "bravo" || reply.Subject != "echo" {
		t.Errorf("--json prints %+v", reply)
	}

	before := calls.Load()
	call("bravo echo --one-way").want(t, exitOK)
	call("bravo echo text --one-way").want(t, exitOK)
	wait.Until(t, "both messages have arrived", func() bool { return calls.Load() == before+2 })

	for line, code := range map[string]int{
		"bravo nothing":                 exitAbsent,
		"bravo nothing text":            exitAbsent,
		"alpha echo":                    exitAbsent, // only bravo has it
		"zulu echo":                     exitAbsent,
		"zulu echo text":                exitAbsent,
		"bravo echo text more":          exitUsage,
		"bravo echo text --idempotent":  exitUsage,
		"bravo echo text --leader-of g": exitUsage,
		"bravo echo --idempotent":       exitAbsent,
		"bravo echo --nearest":          exitAbsent,
		"bravo echo --peer bravo":       exitAbsent,
	} {
		if r := call(line); r.code != code {
			t.Errorf("kith call %s ends with %d, want %d: %s", line, r.code, code, r.err)
		}
	}
	if calls.Load() != before+2 {
		t.Error("a call that failed has run the handler")
	}

	bravo.Close()
	wait.Until(t, "bravo is down", func() bool { return call("bravo echo --fail-fast").code == exitPeerDown })
	call("bravo echo text --timeout 100ms").want(t, exitPeerDown)
	call("bravo echo --timeout 100ms").want(t, exitPeerDown)
	if r := call("alpha kith.ping --timeout 900ms").want(t, exitOK); r.out != "input" {
		t.Errorf("while another peer is down, the reply is %q", r.out)
	}
}

// readCounter is standard input that counts its reads.
type readCounter struct{ reads atomic.Int32 }

func (r *readCounter) Read([]byte) (int, error) {
	r.reads.Add(1)
	return 0, io.EOF
}

// TestCallPrefersFunction checks that "kith call SUBJECT BODY" keeps its meaning if SUBJECT is also
// the name of a node, and BODY that of a handler there.
func TestCallPrefersFunction(t *testing.T) {
	t.Parallel()
	api, bravo := messageAgents(t)
	var stdin readCounter
	call := func(line string) result {
		var out, errs bytes.Buffer
		args := strings.Fields("call --api " + api + " " + line)
		code := run(t.Context(), args, &stdin, &out, &errs, func(string) string { return "" })
		return result{code, out.String(), errs.String()}
	}
	wrongCalls := handleWithLabel(t, bravo, "echo", "echo")

	// The function is missing, and the body is not a subject.
	call("bravo text").want(t, exitAbsent, "no node handles it")

	err := bravo.Handle("bravo", func(ctx context.Context, m transport.Message) (transport.Message, error) {
		switch m.Header["do"] {
		case "fail":
			return transport.Message{}, errors.New("on purpose")
		case "call":
			return bravo.Call(ctx, "nothing", nil)
		case "hang":
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		}
		return transport.Message{Body: append([]byte("function:"), m.Body...)}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "alpha knows the function", func() bool { return call("bravo text").code == exitOK })

	call("bravo echo").want(t, exitOK, "function:echo")
	call("bravo echo --header do=fail").want(t, exitFailed, "on purpose")
	call("bravo echo --header do=call").want(t, exitFailed, "no node handles it")
	if r := call("bravo echo --header do=hang --timeout 200ms"); r.code == exitOK {
		t.Errorf("a call that hangs prints %q", r.out)
	}

	if wrongCalls.Load() > 0 || stdin.reads.Load() > 0 {
		t.Errorf("%d calls of the subject echo, %d reads of standard input", wrongCalls.Load(), stdin.reads.Load())
	}
}

func TestDemo(t *testing.T) {
	long.Test(t)
	dir := t.TempDir()
	p := launch(t, dir, "demo", "--json", "--keep")
	if code := p.wait(t); code != exitOK {
		t.Fatalf("the code is %d", code)
	}

	got := decode[demoResult](t, p.out.String())
	failed := slices.ContainsFunc(got.Steps, func(s demoStepResult) bool { return !s.OK })
	if !got.OK || failed || len(got.Steps) == 0 {
		t.Errorf("the result is %+v", got)
	}

	for _, name := range demoNames {
		if log := read(t, filepath.Join(got.Dir, name+".log")); !strings.Contains(log, "member of the cluster") {
			t.Errorf("the log of %s is %q", name, log)
		}
	}
}

func TestDemoInterrupted(t *testing.T) {
	needSignals(t)
	dir := t.TempDir()
	left := func() []string {
		all, _ := filepath.Glob(filepath.Join(dir, "kith-demo-*"))
		return all
	}

	p := launch(t, dir, "demo")
	wait.Until(t, "the demo has begun", func() bool { return len(left()) > 0 || p.out.String() != "" })
	p.Signal(os.Interrupt)

	// On a busy machine the demo can end before the signal is sent.
	if code := p.wait(t); code != exitInterrupted && code != exitOK || len(left()) > 0 {
		t.Errorf("the code is %d, and %v is left", code, left())
	}
}

// TestStatusHasAgreement: kith status --json prints the field of 0.2.0.
func TestStatusHasAgreement(t *testing.T) {
	if output := withAgreement(client.Status{}); output.Agreement != nil {
		t.Errorf("without consensus: %+v", output.Agreement)
	}

	member := kithtype.ConsensusMember{Name: "alpha", Voter: true}
	old := withAgreement(client.Status{Consensus: &client.ConsensusStatus{
		ConsensusStatus: kithtype.ConsensusStatus{State: "bootstrapping", Revision: 7},
		Members:         []client.ConsensusMember{{ConsensusMember: member}},
	}}).Agreement
	if old.State != "founding" || old.Revision != 7 || len(old.Members) != 1 || !old.Members[0].Voter {
		t.Errorf("agreement: %+v", old)
	}
}
