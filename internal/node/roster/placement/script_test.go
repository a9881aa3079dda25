package placement_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/roster/placement"
	"github.com/kith-go/kith/peers"
)

// TestScripts runs the scripts in testdata, whose README describes the commands.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			m := &member{t: t, recorded: true, running: make(map[string]uint64)}
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				m.run(words[0], words[1:])
			}
			return m.out.String()
		})
	})
}

// The incarnations of a script.
const asker, other = 1, 2

// member is the node that gets the requests of a script.
type member struct {
	t   *testing.T
	out strings.Builder
	now time.Time

	list, meanwhile *peers.Peers
	recorded        bool
	members         []string
	running         map[string]uint64 // the incarnation that answers at an entry
	waiting         placement.Waiting
}

func (m *member) run(command string, args []string) {
	switch command {
	case "list":
		m.list = m.parseList(args)
		for _, p := range m.list.Peers {
			m.members = append(m.members, p.Name)
		}
	case "meanwhile":
		m.meanwhile = m.parseList(args)
	case "stated":
		m.recorded = false
	case "no-member":
		m.members = slices.DeleteFunc(m.members, func(name string) bool { return name == args[0] })
	case "runs":
		m.running[args[0]] = other
	case "answers-itself":
		m.running[args[0]] = asker
	case "sleep":
		d, err := time.ParseDuration(args[0])
		m.must(err)
		m.now = m.now.Add(d)
	case "wanted":
		fmt.Fprintf(&m.out, "wanted %s: %v\n", args[0], m.waiting.For(args[0], m.now))
	case "ask":
		m.ask(m.parseRequest(args[0], args[1], args[2:]))
	default:
		m.t.Fatalf("unknown command %q", command)
	}
}

func (m *member) ask(r placement.Request) {
	d := m.decide(r)
	fmt.Fprintf(&m.out, "%s: %s\n", r.Name, d.Verdict)

	before := cmp.Or(m.meanwhile, m.list)
	original := before.Clone()
	after, reply := d.Apply(before)
	if !peerlist.Same(before, original) {
		m.t.Error("Apply has changed its argument")
	}
	m.list, m.meanwhile, reply.Advice = after, nil, d.Advice
	m.report(before, reply)
}

func (m *member) decide(r placement.Request) placement.Decision {
	f := placement.Facts{List: m.list, Recorded: m.recorded, Members: m.members}
	for {
		f.Waiting = m.waiting.Requests(m.now)
		d := placement.Decide(r, f)
		if m.waiting.Record(d, m.now); d.Probe == nil {
			return d
		}
		f.Probed = append(f.Probed, placement.Result{Probe: *d.Probe, Runs: m.probe(*d.Probe)})
	}
}

func (m *member) probe(p placement.Probe) bool {
	fmt.Fprintln(&m.out, "probe", p.Name)
	incarnation, answers := m.running[p.Name]
	return answers && incarnation != p.Except
}

func (m *member) report(before *peers.Peers, reply peerlist.JoinReply) {
	switch {
	case reply.Later:
		fmt.Fprintln(&m.out, "  ask again:", reply.Error)
	case reply.Everywhere:
		fmt.Fprintln(&m.out, "  refused:", strings.Join(strings.Fields(reply.Error), " "))
	case reply.Peers != nil:
		fmt.Fprintln(&m.out, "  private list:", formatList(reply.Peers))
	}
	if m.list != before {
		fmt.Fprintln(&m.out, "  list:", formatList(m.list))
	}
	if reply.Advice != "" {
		fmt.Fprintln(&m.out, "  advice:", reply.Advice)
	}
}

func (m *member) parseRequest(name, host string, options []string) placement.Request {
	r := placement.Request{Name: name, Incarnation: asker, From: netip.MustParseAddr(host), Via: m.list.Sorted()[0]}
	r.Addresses = []netip.Addr{r.From}

	for _, option := range options {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "KeepPort":
			r.KeepPort = true
		case "HasRun":
			r.HasRun = true
		case "Rename":
			r.Rename = value
		case "Port":
			r.Port = m.parsePort(value)
		case "running":
			r.IfListed, r.Advertise = true, host
		default:
			m.t.Fatalf("unknown option %q", option)
		}
	}
	return r
}

// parseList takes entries such as a=10.0.0.1 and b=10.0.0.1/6001. The letter gives the PID.
func (m *member) parseList(entries []string) *peers.Peers {
	list := new(peers.Peers)
	for _, entry := range entries {
		name, addr, _ := strings.Cut(entry, "=")
		host, port, _ := strings.Cut(addr, "/")
		m.must(list.Add(&peers.Peer{PID: uint32(name[0]-'a') + 1, Name: name, IPAddr: host, Port: m.parsePort(cmp.Or(port, "6000"))}))
	}
	return list
}

func formatList(list *peers.Peers) string {
	var entries []string
	for _, p := range list.Sorted() {
		entries = append(entries, strings.TrimSuffix(fmt.Sprintf("%s=%s/%d", p.Name, p.Host(), p.Port), "/6000"))
	}
	return strings.Join(entries, " ")
}

func (m *member) parsePort(text string) uint16 {
	port, err := strconv.ParseUint(text, 10, 16)
	m.must(err)
	return uint16(port)
}

func (m *member) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}
