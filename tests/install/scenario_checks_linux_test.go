package install

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// printed returns the other words of each line that begins with these, from all machines that have ever run.
func (s *scenario) printed(words string) (lines [][]string) {
	for _, m := range s.machines {
		for line := range strings.Lines(readFile(s.t, m.log)) {
			if rest, ok := strings.CutPrefix(line, words+" "); ok && strings.HasSuffix(rest, "\n") {
				lines = append(lines, strings.Fields(rest))
			}
		}
	}
	return lines
}

func (s *scenario) parseTime(text string) int64 {
	nanoseconds, err := strconv.ParseInt(text, 10, 64)
	must(s.t, err)
	return nanoseconds
}

// acknowledged returns the numbers of a client's successes, without those that the restore may undo.
func (s *scenario) acknowledged(kind string) (numbers []string) {
	for _, words := range s.printed(kind + ":") {
		if at := s.parseTime(words[1]); at < s.backedUp.UnixNano() || at > s.wiped.UnixNano() {
			numbers = append(numbers, words[0])
		}
	}
	s.t.Logf("%d %s", len(numbers), kind)
	return numbers
}

// member returns a machine that is in the cluster.
func (s *scenario) member() system { return s.machines[s.members[0]] }

// raftMembers returns the sorted names of the cluster's members, or nil if the machine does not answer.
func (s *scenario) raftMembers() (names []string) {
	var status struct {
		Consensus struct {
			Members []struct {
				Name string `json:"name"`
			} `json:"members"`
		} `json:"consensus"`
	}
	out, _ := s.member().try(anyKith + "status --json 2>/dev/null") // it also fails for a problem that it reports
	if json.Unmarshal([]byte(out), &status) != nil {
		return nil
	}

	for _, m := range status.Consensus.Members {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// checkOrders checks that each order has its key, and that the journal has applied it once.
func (s *scenario) checkOrders() {
	stored := strings.Fields(s.member().run("kith call audit ''"))
	applied := make(map[string]int)
	for shard := range 2 {
		var export struct {
			Snapshot struct {
				Value map[string]int `json:"value"`
			} `json:"snapshot"`
		}
		must(s.t, json.Unmarshal([]byte(s.member().run(fmt.Sprint("kith shards journal export ledger ", shard))), &export))
		maps.Copy(applied, export.Snapshot.Value)
	}

	for _, number := range s.acknowledged("orders") {
		if hasKey := slices.Contains(stored, number); !hasKey || applied[number] != 1 {
			s.t.Errorf("order %s has its key: %t; the journal has applied it %d times", number, hasKey, applied[number])
		}
	}
}

// checkParcels checks that each job has succeeded, and that its writes have been committed once.
func (s *scenario) checkParcels() {
	s.member().await(`kith jobs parcels --json >jobs && ! grep '"state"' jobs`)
	shipped := strings.Fields(s.member().run("kith ls shipped/"))
	s.member().want("kith get shipments", fmt.Sprint(len(shipped)))

	for _, number := range s.acknowledged("parcels") {
		if !slices.Contains(shipped, "shipped/"+number) {
			s.t.Errorf("the job %s is lost", number)
		}
	}
}

// checkPrimaries checks that no primary has worked after the next one had begun. All machines share one clock.
func (s *scenario) checkPrimaries() {
	type term struct {
		name  string
		began int64
	}
	ends := make(map[term]int64)
	for _, words := range s.printed("primary:") {
		ends[term{words[0], s.parseTime(words[1])}] = s.parseTime(words[2])
	}

	terms := slices.SortedFunc(maps.Keys(ends), func(a, b term) int { return cmp.Compare(a.began, b.began) })
	var names []string
	for i, next := range terms {
		if names = append(names, next.name); i > 0 && ends[terms[i-1]] >= next.began {
			s.t.Errorf("%+v lasted until %d, beside %+v", terms[i-1], ends[terms[i-1]], next)
		}
	}

	if s.t.Log("the primaries:", names); len(terms) < 2 {
		s.t.Error("the primary has never changed")
	}
}
