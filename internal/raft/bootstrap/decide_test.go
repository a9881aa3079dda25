package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

func TestVoters(t *testing.T) {
	for n, want := range []int{0, 1, 1, 3, 3, 5, 5, 5, 5} {
		list := peersOf(phonetic[:n]...)
		slices.Reverse(list)
		got := newPlan(list, nil).voters()
		if len(got) != want || !slices.Equal(got, peersOf(phonetic[:want]...)) {
			t.Errorf("%d peers: %v", n, got)
		}
		if n > 1 && list[0].Name != phonetic[n-1] {
			t.Error("the list was changed")
		}
	}
}

func TestPlanChecks(t *testing.T) {
	five := peersOf(phonetic[:6]...)
	for name, tc := range map[string]struct {
		list     []Peer
		override []string
		text     string // of the error
	}{
		"good":             {list: five},
		"not listed":       {list: five[1:], text: "not in the peers list"},
		"twice":            {list: append(five[:5:5], Peer{9, "bravo"}), text: "bravo twice"},
		"override":         {list: five, override: []string{"echo", "alpha", "charlie"}},
		"override, few":    {list: five, override: []string{"echo", "alpha"}, text: "must name a majority"},
		"override, twice":  {list: five, override: []string{"echo", "echo", "alpha"}, text: "must name a majority"},
		"override, others": {list: five, override: []string{"alpha", "bravo", "foxtrot"}, text: "must name a majority"},
	} {
		err := newPlan(tc.list, tc.override).check("alpha")
		if (tc.text == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), tc.text) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func directoryOf(name string) string { return fmt.Sprintf("%032x", name) }

func recordOf(override []string, list ...string) *Record {
	return newRecord(newPlan(peersOf(list...), override), 0, directoryOf)
}

// TestDecide runs the scripts of testdata/decide.txt. The peers list has the voters alpha, bravo and charlie and the
// learner delta. The command "record" creates a bootstrap record with a name; "decide" prints what a node decides, alpha
// unless self says otherwise; with "lost" it has lost its state, as a member of the record that it had promised. Its input says how other nodes answer; those that it does not mention are free.
func TestDecide(t *testing.T) {
	records := map[string]*Record{}
	datadriven.RunTest(t, "testdata/decide.txt", func(t *testing.T, d *datadriven.TestData) string {
		list, override := phonetic[:4], []string(nil)
		self, promise, unknown, lost := "alpha", "", false, false
		var replaced []string
		for _, arg := range d.CmdArgs {
			switch arg.Key {
			case "peers":
				list = arg.Vals
			case "override":
				override = arg.Vals
			case "self":
				self = arg.Vals[0]
			case "promised":
				promise = arg.Vals[0]
			case "new-directory":
				replaced = arg.Vals
			case "seen-first":
				unknown = true
			case "lost":
				lost = true
			default:
				if d.Cmd != "record" || arg.String() != d.CmdArgs[0].String() {
					d.Fatalf(t, "unknown argument %s", arg)
				}
			}
		}
		if d.Cmd == "record" {
			records[d.CmdArgs[0].Key] = recordOf(override, list...)
			return ""
		}
		r := round{plan: newPlan(peersOf(list...), override), reports: map[string]report{}, errs: map[string]error{}, known: map[string]string{}}
		for _, name := range list {
			rep := report{Name: name, Directory: directoryOf(name), Plan: r.plan}
			if !slices.Contains(replaced, name) {
				r.known[name] = rep.Directory
			} else if rep.Directory = directoryOf("new" + name[:1]); !unknown {
				r.known[name] = rep.Directory
			}
			r.reports[name] = rep
		}
		r.id = Identity{Name: self, Directory: r.reports[self].Directory, Promise: records[promise]}
		if lost {
			r.id = r.id.joined(records[promise], 1).forget(self, errors.New("its log is damaged"))
		}
		delete(r.reports, self)
		for line := range strings.Lines(d.Input) {
			name, answer, _ := strings.Cut(strings.TrimSpace(line), " ")
			rep := r.reports[name]
			what, arg, _ := strings.Cut(answer, " ")
			switch what {
			case "silent":
				delete(r.reports, name)
				r.errs[name] = errRefused
				continue
			case "failed":
				rep.Failed = true
			case "promised":
				rep.Promise = records[arg]
			case "member":
				rep.Record = records[arg]
			case "peers":
				rep.Plan = newPlan(peersOf(strings.Fields(arg)...), nil)
			case "override":
				rep.Plan.Override = strings.Fields(arg)
			default:
				d.Fatalf(t, "unknown answer %q", answer)
			}
			r.reports[name] = rep
		}
		got := r.decide()
		text := string(got.action)
		for i, m := range got.missing {
			text += []string{", asking ", " and "}[min(i, 1)] + m.Name
		}
		if got.action == wait {
			text += fmt.Sprintf(" (%s)", got.state.Phase)
		}
		if got.state.Err != nil {
			text += "\n  " + got.state.Err.Error()
		}
		for _, w := range got.state.Waiting {
			text += "\n  " + w.String()
		}
		for name, rec := range records {
			text = strings.ReplaceAll(text, rec.ClusterID, name)
		}
		return text
	})
}
