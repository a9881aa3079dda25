package bootstrap

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestFind runs the scripts of testdata/find. They give events to one empty node, and print what it
// concludes. Peers are written NAME@ADDRESS. The commands:
//
//	cluster ID list=(PEERS) [former=(PEERS)] [incomplete] [release-0.4] [volatile] [newer]
//	start NAME list=(PEERS) [listen] [no-bootstrap] [joined=ID] [lost=ID]
//	list peers=(PEERS) replaces the node's list
//	sleep DURATION
//	round [asked-all]  decides, after the events of its input
//	yields             asks whether a node that has formed a cluster alone yields to the last dial
//
// An event is "greeting PEER", "probe|raft|observe PEER ID" for a dial, or an answer:
// "listed|named|known|caller PEER member ID|observer ID [led]|free|knows|silent". A learner can
// answer "leads own|ADDRESS|none|unasked": the node that its list has as the only voter.
func TestFind(t *testing.T) {
	datadriven.Walk(t, "testdata/find", func(t *testing.T, path string) {
		s := &findScript{clusters: make(map[string]report)}
		datadriven.RunTest(t, path, s.run)
	})
}

type findScript struct {
	clusters map[string]report // what members answer
	node     round             // without answers
}

func parseEntry(text string) Entry {
	name, addr, _ := strings.Cut(text, "@")
	return Entry{name, addr}
}

func values(d *datadriven.TestData, key string) []string {
	for _, arg := range d.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return nil
}

func scanEntries(d *datadriven.TestData, key string) (entries []Entry, p plan) {
	var names []string
	for _, text := range values(d, key) {
		entries = append(entries, parseEntry(text))
		names = append(names, parseEntry(text).Name)
	}
	return entries, newPlan(peersOf(names...), nil)
}

func (s *findScript) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "cluster":
		s.defineCluster(d)
	case "start":
		s.start(d)
	case "list":
		s.node.view.Listed, s.node.plan = scanEntries(d, "peers")
	case "sleep":
		duration, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		s.node.now = s.node.now.Add(duration)
	case "round":
		return s.conclude(s.round(t, d))
	case "yields":
		r := s.round(t, d)
		r.id.Formed = 2
		return fmt.Sprint(r.yields(r.evidence.dials[len(r.evidence.dials)-1]))
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
	return ""
}

func (s *findScript) defineCluster(d *datadriven.TestData) {
	id := d.CmdArgs[0].Key
	listed, p := scanEntries(d, "list")
	former, _ := scanEntries(d, "former")

	rep := report{Plan: p, Record: &Record{ClusterID: id, Hash: id}, Volatile: d.HasArg("volatile"), Formed: 1}
	if !d.HasArg("release-0.4") {
		rep.View, rep.History = &View{Listed: listed}, &History{Former: former, Complete: !d.HasArg("incomplete")}
	}
	if d.HasArg("newer") {
		rep.Formed = 3
	}
	s.clusters[id] = rep
}

func (s *findScript) start(d *datadriven.TestData) {
	r := round{now: time.Unix(1, 0), id: Identity{Name: d.CmdArgs[0].Key, Directory: "own"}}
	r.view.Listed, r.plan = scanEntries(d, "list")
	value := func(key string) string { return strings.Join(values(d, key), "") }
	r.joined, r.id.formerCluster = value("joined"), value("lost")
	if d.HasArg("lost") {
		r.id.lost = errReset
	}
	if d.HasArg("listen") {
		r.evidence = evidence{listen: 2 * time.Second, listenUntil: r.now.Add(2 * time.Second)}
	}
	r.excuse = (&Bootstrapper{cfg: Config{Join: r.joined != "", NoBootstrap: d.HasArg("no-bootstrap")}}).excuse()
	s.node = r
}

func (s *findScript) round(t *testing.T, d *datadriven.TestData) round {
	r := s.node
	r.reports, r.errs, r.askedAll = make(map[string]report), make(map[string]error), d.HasArg("asked-all")
	for line := range strings.Lines(d.Input) {
		event, ok := s.event(append(strings.Fields(line), "", "", ""))
		if !ok {
			d.Fatalf(t, "unknown event %q", line)
		}
		r.add(event)
	}
	return r
}

func (s *findScript) event(words []string) (e Event, ok bool) {
	peer := parseEntry(words[1])
	e = Event{Name: peer.Name, Addr: peer.Addr, at: s.node.now}
	if i := slices.Index([]string{"greeting", "probe", "raft", "observe"}, words[0]); i >= 0 {
		e.Kind, e.ClusterID = EventKind(i), words[2]
		return e, true
	}

	e.Kind, e.Source = answered, Source(slices.Index([]string{"listed", "named", "known", "caller"}, words[0]))
	switch words[2] {
	case "member":
		e.report = s.clusters[words[3]]
	case "observer":
		e.report.View = &View{Listed: s.clusters[words[3]].View.Listed, Observes: words[3], HasLeader: words[4] == "led"}
	case "knows":
		e.report.Failed, e.report.Why = true, knowsCluster
	case "silent":
		e.Kind, e.err = silent, errRefused
	case "leads":
		e.report.Voter = &soleVoter{Asked: words[3] != "unasked", Addr: words[3]}
		if words[3] != "unasked" && words[3] != "none" {
			e.report.Voter.Directory = words[3]
		}
	case "free":
	default:
		return e, false
	}
	e.report.Name, e.report.Directory = peer.Name, words[1]
	return e, e.Source >= 0
}

// conclude keeps what a Bootstrapper keeps, and describes the finding.
func (s *findScript) conclude(r round) string {
	f := r.find()
	s.node.evidence, s.node.evidence.doubts, s.node.id.Seen = r.evidence, f.doubts, f.seen

	text := string(f.result)
	if f.result == joinCluster {
		text += " " + f.state.ClusterID
	}
	if f.seen != "" {
		text += ", has met " + f.seen
	}
	if f.state.Err != nil {
		cause, _, _ := strings.Cut(f.state.Err.Error(), ":")
		text += "\n  " + cause
	}
	for _, w := range f.state.Waiting {
		text += "\n  " + w.String()
	}
	return text
}
