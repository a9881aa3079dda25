package health_test

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

// TestScripts runs the scripts in testdata. A command begins with the facts of a healthy cluster:
//
//	status    those of its first node, a [health.Node]
//	doctor    those of all, a [health.Cluster]; silent=(a,b) have sent no checkup
//	machine   an empty [health.Machine]
//
// voters=(alpha,bravo,charlie) and learners=() name the members, and the first one leads. A name
// with a digit, such as a1, is in the zone of its letter. ok also prints what is well.
//
// Each line of input is PATH = VALUE. A path names fields, and elements of lists by name or index; a
// comma separates several. doctor's paths may begin with the name of a node. A value is appended to
// a list of strings.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			facts, root := healthyFacts(t, d)
			for line := range strings.Lines(d.Input) {
				path, value, _ := strings.Cut(line, "=")
				if path[0] >= 'a' {
					path = "Reports." + path
				}
				if err := set(root, strings.Split(strings.TrimSpace(path), "."), strings.TrimSpace(value)); err != nil {
					d.Fatalf(t, "%s: %v", path, err)
				}
			}

			found := health.Diagnose(facts)
			checkParts(t, d, found)
			if facts.Node != nil {
				checkDoctorAgrees(t, d, facts.Node.Checkup, found)
			}
			return describe(found, d.HasArg("ok"))
		})
	})
}

// checkParts checks that each finding's text consists of its parts, and that no finding repeats the
// advice for a lost majority.
func checkParts(t *testing.T, d *datadriven.TestData, found health.Findings) {
	recovers := 0
	for _, f := range found {
		for _, part := range []string{f.Summary, f.Detail, f.Advice, f.Command, f.Cause, f.Remedy} {
			if !strings.Contains(strings.ToLower(f.Text), strings.ToLower(part)) {
				t.Errorf("%s: the text of %s lacks %q", d.Pos, f.Code, part)
			}
		}
		if strings.Contains(f.Text, "lost for good") || f.Command == "kith recover" {
			recovers++
		}
	}

	if recovers > 1 {
		t.Errorf("%s: %d findings have the advice for a lost majority", d.Pos, recovers)
	}
}

// checkDoctorAgrees checks that doctor repeats what a node has found.
func checkDoctorAgrees(t *testing.T, d *datadriven.TestData, c kithtype.Checkup, own health.Findings) {
	doctor := func() []kithtype.Finding {
		return health.Diagnose(health.Facts{Cluster: &health.Cluster{Reports: []health.Report{{Checkup: c}}}}).List()
	}

	c.Status.Findings, c.Status.Notices = health.SplitNotices(own.List())
	for _, f := range own {
		if !slices.ContainsFunc(doctor(), func(g kithtype.Finding) bool { return g.Code == f.Code && g.Level == f.Level }) {
			t.Errorf("%s: doctor lacks %s", d.Pos, f.Code)
		}
	}
}

func describe(found health.Findings, withOK bool) string {
	var out strings.Builder
	for _, f := range found {
		if f.Level != kithtype.LevelOK {
			fmt.Fprintf(&out, "%s %s(%s): %s\n", f.Level, f.Code, f.Subject, f.Text)
			if blamed := f.Nodes.String(); blamed != f.Subject {
				fmt.Fprintf(&out, "  at fault: %s\n", cmp.Or(blamed, "no node"))
			}
		} else if withOK {
			fmt.Fprintf(&out, "ok %s: %s\n", f.About, f.Text)
		}
	}

	if why := found.Impairment(); why != "" {
		fmt.Fprintf(&out, "readyz: %s\n", why)
	}
	return cmp.Or(out.String(), "healthy\n")
}

func names(d *datadriven.TestData, key string, otherwise ...string) []string {
	for _, arg := range d.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return otherwise
}

// healthyFacts returns the facts with which a command begins, and the struct that its paths refer to.
func healthyFacts(t *testing.T, d *datadriven.TestData) (health.Facts, reflect.Value) {
	voters := names(d, "voters", "alpha", "bravo", "charlie")
	all := slices.Concat(voters, names(d, "learners"))

	switch d.Cmd {
	case "status":
		n := &health.Node{Checkup: healthyCheckup(all[0], all, len(voters))}
		n.Peers, n.List.Listed = nil, len(all)
		return health.Facts{Node: n}, reflect.ValueOf(n)
	case "doctor":
		c := &health.Cluster{Collector: all[0], Silent: names(d, "silent")}
		for _, name := range all {
			if !slices.Contains(c.Silent, name) {
				c.Reports = append(c.Reports, health.Report{Checkup: healthyCheckup(name, all, len(voters))})
			}
		}
		return health.Facts{Cluster: c}, reflect.ValueOf(c)
	case "machine":
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}

	m := new(health.Machine)
	return health.Facts{Machine: m}, reflect.ValueOf(m)
}

func healthyCheckup(self string, all []string, voters int) kithtype.Checkup {
	c := kithtype.Checkup{
		Status:     kithtype.Status{Name: self, Version: "0.6.0", Dir: "/var/lib/kith/" + self},
		Consensus:  &kithtype.ConsensusStatus{State: "follower", Leader: all[0], StateBytes: 1 << 20, Syncs: 1000},
		StateLimit: 1 << 30,
		LockLimit:  128 << 20,
		SyncP99:    4 * time.Millisecond,
		DiskFree:   10 << 30,
		OpenFiles:  40,
		MaxFiles:   1 << 19,
	}
	if self == all[0] {
		c.Consensus.State = "leader"
	}

	for i, name := range all {
		m := kithtype.ConsensusMember{Name: name, Voter: i < voters, Learner: i >= voters, Connected: true}
		if strings.ContainsAny(name, "123456789") {
			m.Zone = name[:1]
		}
		c.Consensus.Members = append(c.Consensus.Members, m)

		if name != self {
			control, messages := kithtype.PortCheckup{Address: name + ":7000"}, kithtype.PortCheckup{Address: name + ":6000"}
			c.Peers = append(c.Peers, kithtype.PeerCheckup{Name: name, Gossip: "alive", Control: control, Packets: control, Messages: messages})
		}
	}
	return c
}

// set assigns a value to everything that path names below v, and creates what is missing.
func set(v reflect.Value, path []string, value string) error {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	if v = reflect.Indirect(v); len(path) == 0 {
		return assign(v, value)
	}

	for step := range strings.SplitSeq(path[0], ",") {
		var next reflect.Value
		switch v.Kind() {
		case reflect.Slice:
			next = element(v, step)
		case reflect.Struct:
			next = v.FieldByName(step)
		}

		if !next.IsValid() {
			return fmt.Errorf("%v has no %s", v.Type(), step)
		}
		if err := set(next, path[1:], value); err != nil {
			return err
		}
	}
	return nil
}

// element returns the element of a list with this key, which it appends if necessary.
func element(list reflect.Value, key string) reflect.Value {
	for _, e := range list.Seq2() {
		if fmt.Sprint(keyOf(e)) == key {
			return e
		}
	}

	list.Set(reflect.Append(list, reflect.Zero(list.Type().Elem())))
	e := list.Index(list.Len() - 1)
	if assign(keyOf(e), key) != nil {
		return reflect.Value{}
	}
	return e
}

// keyOf returns the field that identifies an element.
func keyOf(e reflect.Value) reflect.Value {
	for _, name := range []string{"Name", "Index", "Address", "Node", "Code"} {
		if f := e.FieldByName(name); f.IsValid() {
			return f
		}
	}
	return keyOf(e.FieldByName("Status"))
}

func assign(v reflect.Value, value string) (err error) {
	if value == "" {
		v.SetZero()
		return nil
	}

	switch p := v.Addr().Interface().(type) {
	case *string:
		*p = value
	case *[]string:
		*p = append(*p, value)
	case *time.Duration:
		*p, err = time.ParseDuration(value)
	case encoding.TextUnmarshaler:
		err = p.UnmarshalText([]byte(value))
	default:
		var mebibytes int64
		if _, err := fmt.Sscanf(value, "%d MiB", &mebibytes); err == nil {
			value = fmt.Sprint(mebibytes << 20)
		}
		err = json.Unmarshal([]byte(value), p)
	}
	return err
}
