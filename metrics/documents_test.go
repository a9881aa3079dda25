package metrics_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/metrics"
)

const (
	documents   = "../docs/monitoring"
	manual      = "../docs/reference/metrics.md"
	tableHeader = "| metric | meaning |\n|---|---|\n"
)

var rewrite = flag.Bool("rewrite", false, "write the table of docs/reference/metrics.md")

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestTable checks that the manual has a row for each metric, with its labels and its help text.
// -rewrite writes the table.
func TestTable(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(fakeNode{functions: 1}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}

	var want strings.Builder
	for _, family := range families {
		var labels []string
		for _, label := range family.GetMetric()[0].GetLabel() {
			labels = append(labels, label.GetName())
		}

		name, help := family.GetName(), family.GetHelp()
		if labels != nil {
			name += "{" + strings.Join(labels, ",") + "}"
		}
		if kind := strings.ToLower(family.GetType().String()); kind != "gauge" && kind != "counter" {
			help += " A " + kind + "."
		}
		fmt.Fprintf(&want, "| `%s` | %s |\n", name, help)
	}

	intro, got, found := strings.Cut(read(t, manual), tableHeader)
	switch {
	case !found:
		t.Errorf("%s lacks the header of the table:\n%s", manual, tableHeader)
	case *rewrite:
		if err := os.WriteFile(manual, []byte(intro+tableHeader+want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want.String():
		t.Error("docs/reference/metrics.md is out of date: run this test with -rewrite")
	}
}

// TestDocumentedMetrics: the documents about monitoring name only metrics that exist.
func TestDocumentedMetrics(t *testing.T) {
	exported := make(map[string]bool)
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (kith_\w+)`).FindAllStringSubmatch(scrape(fakeNode{functions: 1}), -1) {
		exported[m[1]] = true
	}
	files, err := filepath.Glob(documents + "/*")
	if err != nil || len(files) < 4 {
		t.Fatal(files, err)
	}
	for _, file := range append(files, documents+".md", manual) {
		for _, name := range regexp.MustCompile(`\bkith_\w+`).FindAllString(read(t, file), -1) {
			if !exported[name] && !exported[regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")] {
				t.Errorf("%s names %s, which does not exist", file, name)
			}
		}
	}
}

// dashboard has what the test needs of Grafana's format.
type dashboard struct {
	UID, Title string
	Panels     []struct {
		ID          int
		Type, Title string
		GridPos     struct{ X, Y, W, H int }
		Targets     []struct{ Expr string }
	}
}

// TestMonitoringFiles has promtool check the rules, their tests, the example configuration, and the queries of the dashboard.
func TestMonitoringFiles(t *testing.T) {
	var d dashboard
	if err := json.Unmarshal([]byte(read(t, documents+"/grafana.json")), &d); err != nil || d.UID == "" || d.Title == "" {
		t.Fatal(d, err)
	}
	queries := "groups:\n- name: dashboard\n  rules:\n"
	ids := make(map[int]bool)
	for _, p := range d.Panels {
		if ids[p.ID] || p.Title == "" || p.GridPos.W == 0 || p.GridPos.X+p.GridPos.W > 24 || p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %+v", p)
		}
		ids[p.ID] = true
		for i, target := range p.Targets {
			expr := strings.NewReplacer("$__rate_interval", "1m", "$job", "kith").Replace(target.Expr)
			queries += fmt.Sprintf("  - {record: panel_%d_%d, expr: %q}\n", p.ID, i, expr)
		}
	}
	rules := filepath.Join(t.TempDir(), "queries.yaml")
	if err := os.WriteFile(rules, []byte(queries), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		if promtool, err = filepath.Abs("../bin/promtool"); err == nil { // from make tools
			_, err = os.Stat(promtool)
		}
	}
	if err != nil {
		need.Missing(t, "promtool", "prometheus")
	}
	for _, args := range []string{"check rules " + rules, "check rules alerts.yaml", "test rules alerts_test.yaml", "check config --syntax-only prometheus.yaml"} {
		cmd := exec.CommandContext(t.Context(), promtool, strings.Fields(args)...)
		cmd.Dir = documents
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
	cmd := exec.CommandContext(t.Context(), promtool, "check", "metrics")
	cmd.Stdin = strings.NewReader(scrape(fakeNode{functions: 1}))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}
}
