package compat

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// printed returns the rest of the lines with this prefix, from all replicas that have ever run.
func (s *service) printed(prefix string) (texts []string) {
	for _, p := range s.started {
		for _, line := range p.Stdout.Lines() {
			if text, ok := strings.CutPrefix(line, prefix); ok {
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// parseWrite splits WRITER/NUMBER.
func (s *scenario) parseWrite(text string) (writer string, number int) {
	writer, digits, _ := strings.Cut(text, "/")
	number, err := strconv.Atoi(digits)
	if err != nil {
		s.t.Fatal(err)
	}
	return writer, number
}

// journalExport is a part of the output of kith shards journal export.
type journalExport struct {
	Snapshot struct{ Value map[string]int }
}

// checkWrites checks that each acknowledged write has its key, and that the journal has applied it once.
func (s *scenario) checkWrites() {
	for _, text := range s.printed("broken: ") {
		s.t.Error(text)
	}

	keys := make(map[string]bool)
	for key := range strings.FieldsSeq(s.await("echo", "kith", "ls", "writes/")) {
		keys[key] = true
	}
	last := make(map[string]int)
	for shard := range 4 {
		export := s.await("echo", "kith", "shards", "journal", "export", "ledger", fmt.Sprint(shard))
		maps.Copy(last, decode[journalExport](s.t, export).Snapshot.Value)
	}

	writes := s.printed("wrote ")
	for _, write := range writes {
		if writer, number := s.parseWrite(write); !keys["writes/"+write] || last[writer] < number {
			s.t.Fatalf("%s is lost: its key exists: %t; the journal ends with %d", write, keys["writes/"+write], last[writer])
		}
	}
	s.t.Logf("%d writes", len(writes))
}

// checkLeaders checks that no leader has worked after its successor had begun. All hosts share one clock.
func (s *scenario) checkLeaders() {
	type moment struct{ time, token uint64 }
	var moments []moment
	for _, text := range s.printed("led ") {
		var m moment
		if _, err := fmt.Sscan(text, &m.time, &m.token); err != nil {
			s.t.Fatal(err)
		}
		moments = append(moments, m)
	}
	slices.SortFunc(moments, func(a, b moment) int { return cmp.Compare(a.time, b.time) })

	terms := slices.CompactFunc(moments, func(a, b moment) bool { return a.token == b.token })
	if len(terms) < 2 || !slices.IsSortedFunc(terms, func(a, b moment) int { return cmp.Compare(a.token, b.token) }) {
		s.t.Errorf("the leaders' tokens do not grow: %+v", terms)
	}
	s.t.Logf("%d leaders", len(terms))
}

// checkEvents checks that the browser has neither missed nor repeated an event, except where it had to reload.
func (s *scenario) checkEvents() {
	for _, p := range s.running {
		lines := slices.DeleteFunc(p.Stdout.Lines(), func(line string) bool { return !strings.HasPrefix(line, "wrote ") })
		s.browser.AwaitLine(s.t, "write "+strings.TrimPrefix(lines[len(lines)-1], "wrote "))
	}

	last, events, reloads := make(map[string]int), 0, 0
	for _, line := range s.browser.Stdout.Lines() {
		switch name, data, _ := strings.Cut(line, " "); name {
		case "reload":
			clear(last)
			reloads++
		case "write":
			writer, number := s.parseWrite(data)
			if previous, ok := last[writer]; ok && number != previous+1 {
				s.t.Errorf("in the browser, %s follows %d", data, previous)
			}
			last[writer] = number
			events++
		}
	}
	// The browser connects about 150 times. It loads at first, after each restore, and while it
	// moves between the releases.
	if reloads > 50 {
		s.t.Errorf("the browser has reloaded %d times", reloads)
	}
	s.t.Logf("%d events, %d reloads", events, reloads)
}
