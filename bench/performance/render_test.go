package main

import (
	"encoding/xml"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestRenderTable(t *testing.T) {
	r := mustParse(t, `
puts c=1: kith 1874/s etcd 893/s ratio 2.1
puts c=1: kith 1874/s nats 817/s ratio 1.9
puts c=16: kith 16661/s etcd 3427/s ratio 4.9
killed: kith 18.6 ms etcd 1351 ms ratio 72.6`)

	for _, test := range []struct {
		row  row
		want string
	}{
		{row{label: "Puts", figure: "puts", callers: []int{1, 16}}, `
| operations per second | callers | kith | etcd | ratio | NATS | ratio |
|---|--:|--:|--:|--:|--:|--:|
| Puts | 1 | 1,874 | 893 | 2.1 | 817 | 2.3 |
|  | 16 | 16,661 | 3,427 | 4.9 | – |  |
`},
		{row{label: "Killed", figure: "killed", without: "nats"}, `
| less is better | kith | etcd | ratio | NATS | ratio |
|---|--:|--:|--:|--:|--:|
| Killed | 18.6 ms | 1,351 ms | 72.6 |  |  |
`},
	} {
		got := table{rivals: []string{"etcd", "nats"}, rows: []row{test.row}}.render(r)
		if "\n"+got != test.want {
			t.Errorf("got\n%s\nwant%s", got, test.want)
		}
	}
}

func TestTargetsMarkMisses(t *testing.T) {
	all := results{"kv": mustParse(t, `
puts leader c=1: kith 200/s etcd 100/s ratio 2.0
puts leader c=16: kith 299/s etcd 100/s ratio 3.0`)}

	got := all.targets([]target{{"etcd", "puts leader", []int{1, 16, 64}, []float64{2, 3, 4.5}}})
	want := "| etcd | puts leader | 1 / 16 / 64 | 2 / **3 (missed)** / 4.5 (not measured) |"
	if !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCeilings(t *testing.T) {
	all := results{"kv": mustParse(t, handoverGrowth+": kith 1.2\n"+watchersMemory+": kith 40 MiB")}

	got := all.ceilings(ceilings)
	for _, want := range []string{
		"| " + handoverGrowth + " | 2 |",
		"| " + watchersMemory + " | **40 MiB (missed)** |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
}

func TestTargetsHaveRows(t *testing.T) {
	for _, goal := range append(goals, targets...) {
		if suiteOf(goal.figure) == "" || len(goal.ratios) != max(len(goal.callers), 1) {
			t.Errorf("%+v has no row, or not one ratio for each number of callers", goal)
		}
	}
	for _, c := range ceilings {
		if suiteOf(c.figure) == "" {
			t.Errorf("%q has no row", c.figure)
		}
	}
}

// A misspelled figure would show as a dash until the next measurement fails.
func TestCompleteResultsHaveAllFigures(t *testing.T) {
	all, err := loadResults("../..")
	if err != nil {
		t.Fatal(err)
	}
	for suite, r := range all {
		if missing := r.missing(suite); r.header["status"] == complete && len(missing) > 0 {
			t.Errorf("%s lacks %q", suite, missing)
		}
	}
}

func TestSelectedKillsHaveRows(t *testing.T) {
	lock := suites[slices.IndexFunc(suites, func(s suite) bool { return s.name == "lock" })]
	only := regexp.MustCompile(lock.selection[slices.Index(lock.selection, "-only")+1])

	for _, victim := range []string{"holder", "leader and holder", "observer"} {
		figure := victim + " killed to next grant"
		if only.MatchString(figure) != (suiteOf(figure) == lock.name) {
			t.Errorf("%q is measured without a row, or has a row and is not measured", figure)
		}
	}
}

func TestRunsAreDescribed(t *testing.T) {
	all := results{
		"kv":   mustParse(t, "commit: aaa\nbuild: go1\nstatus: complete\nsettings: -time 1s\nsoftware: go1, etcd v3"),
		"lock": mustParse(t, "commit: bbb\nbuild: go1\nstatus: incomplete\nsoftware: go1, etcd v3, ZooKeeper 3"),
		"msg":  mustParse(t, "commit: aaa\nbuild: go1\nstatus: complete"),
	}

	got := all.build() + all.settings()
	for _, want := range []string{
		"| commit | bbb (lock); aaa (the other suites) |",
		"| build | go1 |",
		"| compared with | etcd v3, ZooKeeper 3 |",
		"| kv | `-time 1s` |",
		"| lock (**incomplete**) |",
		"| call (**not measured**) |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
}

func TestChart(t *testing.T) {
	chart := results{"kv": mustParse(t, "puts leader c=1: kith 10/s dragonboat 1/s ratio 10.00 (1.00 to 100.00)")}.chart()
	if err := xml.Unmarshal([]byte(chart), new(struct{})); err != nil {
		t.Error(err)
	}
	for _, want := range []string{`"M410 56 H535.0"`, `"M410.0 56 H660.0"`, ">10.0<"} {
		if !strings.Contains(chart, want) {
			t.Errorf("%s is missing in\n%s", want, chart)
		}
	}
}
