package state

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// TestScripts runs the scripts in testdata/scripts. Each line of a script's commands is one command of the log, in an
// entry of its own. The output is the command's result, followed by the changes that watches see:
//
//	set KEY VALUE [ttl=MS] [session=ID]      open MEMBER [CLIENT]     enter|leave|revoke KIND NAME ...
//	delete KEY, delete-prefix PREFIX         end SESSION              fire EVENT [if=REVISION]
//	txn if CONDITION ... then OP ... else OP ...   with OPs as above, get KEY, and conditions KEY=VALUE and KEY@REVISION
//
// The options seq=N and low=N number a command as its proposer does. Other lines: time MS [term=N] [expired=SESSION] applies an entry
// without commands, restart replaces the machine by its snapshot, and keys, queue KIND NAME, grants, members and changes show the state.
//
// Members are changed by admit NAME DIRECTORY, set-peers REVISION NAME ..., and reconfigure EXPECTED [voter=ID] [learner=ID] [remove=ID] ...,
// which begins a joint change if it concerns several members; leave-joint ends that.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		f := newFeed(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			f.t = t
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				f.script(&out, strings.Fields(line))
			}
			return out.String()
		})
	})
}

// script runs one line.
func (f *feed) script(out *strings.Builder, words []string) {
	options := map[string]string{}
	var args []string
	for _, w := range words {
		name, value, ok := strings.Cut(w, "=")
		if ok && words[0] != "txn" {
			options[name] = value
		} else {
			args = append(args, w)
		}
	}
	number := func(s string) uint64 {
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil && s != "" {
			f.t.Fatalf("%v: %v", words, err)
		}
		return n
	}
	option := func(name string) uint64 { return number(options[name]) }
	switch args[0] {
	case "restart":
		f.restart()
		return
	case "time":
		e := &statepb.Entry{Term: f.term, Time: number(args[1])}
		if options["term"] != "" {
			e.Term = option("term")
		}
		if options["expired"] != "" {
			e.Ended = []uint64{option("expired")}
		}
		f.apply(e)
		fmt.Fprintf(out, "time %d\n", f.m.Time())
		f.printChanges(out, f.last.Changes)
		return
	case "keys":
		for item := range f.m.Range("", "") {
			fmt.Fprintf(out, "%s=%s revision=%d created=%d\n", item.Key, item.Value, item.Revision, item.Created)
		}
		return
	case "queue":
		f.printQueue(out, queueNamed(args[1], args[2]))
		return
	case "grants":
		for s := range f.m.Sessions() {
			fmt.Fprintf(out, "session %d: last grant %d\n", s.ID, f.m.LastGrant(s.ID))
		}
		return
	case "members":
		f.printMembers(out)
		return
	case "reconfigure", "leave-joint":
		f.reconfigure(out, words[1:])
		return
	case "changes":
		changes, next, err := f.m.Changes(options["prefix"], option("after"), 100)
		f.printChanges(out, changes)
		if err != nil {
			fmt.Fprintln(out, err)
			return
		}
		fmt.Fprintf(out, "complete to %d\n", next)
		return
	}
	c := f.parse(args, options, option)
	if options["seq"] != "" { // to repeat it as a proposer does
		c.Seq = option("seq")
		f.printResult(out, f.batch(option("low"), c)[0])
	} else {
		f.printResult(out, f.do(c))
	}
	f.printChanges(out, f.last.Changes)
}

func queueNamed(kind, name string) *statepb.QueueName {
	if kind == "group" {
		return groupNamed(name)
	}
	return lockNamed(name)
}

func (f *feed) parse(args []string, options map[string]string, option func(string) uint64) *statepb.Command {
	switch args[0] {
	case "set", "delete", "delete-prefix":
		op := f.parseOp(args)
		op.TtlMs, op.Session = option("ttl"), option("session")
		return txn(op)
	case "txn":
		return f.parseTxn(args[1:])
	case "fire":
		return fireIf(args[1], option("if"))
	case "open":
		return openSession(f.number(args[1]), strings.Join(args[2:], ""), 5000)
	case "end":
		return endSession(f.number(args[1]))
	case "enter":
		return enter(&statepb.Enter{
			Queue: queueNamed(args[1], args[2]), Session: option("session"), Member: options["member"],
			Limit: option("limit"), Precedence: option("pid"), OnlyIfHeld: options["try"] != "",
		})
	case "leave":
		return leave(&statepb.Leave{Queue: queueNamed(args[1], args[2]), Token: option("token"), Session: option("session"), Member: options["member"]})
	case "admit":
		return admit(args[1], args[2])
	case "set-peers":
		return setPeers(f.number(args[1]), args[2:]...)
	case "revoke":
		return revoke(queueNamed(args[1], args[2]), option("token"))
	}
	f.t.Fatalf("unknown command %v", args)
	return nil
}

func (f *feed) number(s string) uint64 {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	return n
}

func (f *feed) parseOp(args []string) *statepb.Op {
	switch args[0] {
	case "set":
		return opPut(args[1], args[2])
	case "delete":
		return opDelete(args[1])
	case "delete-prefix":
		return opDeletePrefix(args[1])
	}
	return opGet(args[1])
}

// parseTxn parses if CONDITION ... then OP ... else OP ...
func (f *feed) parseTxn(args []string) *statepb.Command {
	t := &statepb.Txn{}
	branch := ""
	for len(args) > 0 {
		switch word := args[0]; {
		case word == "if" || word == "then" || word == "else":
			branch, args = word, args[1:]
		case branch == "if":
			if key, value, ok := strings.Cut(word, "="); ok {
				t.Conditions = append(t.Conditions, valueEquals(key, value))
			} else {
				key, revision, _ := strings.Cut(word, "@")
				t.Conditions = append(t.Conditions, keyIs(key, f.number(revision)))
			}
			args = args[1:]
		default:
			n := 2
			if word == "set" {
				n = 3
			}
			op := f.parseOp(args[:n])
			if branch == "then" {
				t.Then = append(t.Then, op)
			} else {
				t.Otherwise = append(t.Otherwise, op)
			}
			args = args[n:]
		}
	}
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: t}}
}

func (f *feed) printResult(out *strings.Builder, r *statepb.Result) {
	fmt.Fprintf(out, "%v revision=%d", r.Code, r.Revision)
	if r.Token != 0 {
		fmt.Fprintf(out, " token=%d position=%d", r.Token, r.Position)
	}
	if r.Holder != nil {
		fmt.Fprintf(out, " holder=%s", r.Holder.Member)
	}
	if r.Failed != 0 {
		fmt.Fprintf(out, " condition=%d actual=%d", r.Failed, r.Actual)
	}
	if r.Member != 0 {
		fmt.Fprintf(out, " member=%d", r.Member)
	}
	if r.Detail != "" {
		fmt.Fprintf(out, " (%s)", r.Detail)
	}
	out.WriteByte('\n')
	for _, op := range r.Ops {
		if op.Found {
			fmt.Fprintf(out, "  got %s revision=%d\n", op.Value, op.Revision)
		}
	}
}

func (f *feed) printChanges(out *strings.Builder, changes []Change) {
	for _, c := range changes {
		fmt.Fprintf(out, "  %d: %v %s", c.Revision, c.Kind, c.Name)
		if c.Item != nil {
			fmt.Fprintf(out, "=%s", c.Item.Value)
		}
		if c.Previous != 0 {
			fmt.Fprintf(out, " (was at %d)", c.Previous)
		}
		out.WriteByte('\n')
	}
}

func (f *feed) printQueue(out *strings.Builder, name *statepb.QueueName) {
	q, _ := f.m.Queue(name.Kind, name.Name)
	for i, s := range q.Slots {
		state := "waits"
		if i < q.Holding() {
			state = "holds"
		}
		if s.Revoked {
			state += ", revoked"
		}
		fmt.Fprintf(out, "%d: %s token=%d limit=%d %s\n", i, s.Member, s.Token, s.Limit, state)
	}
}
