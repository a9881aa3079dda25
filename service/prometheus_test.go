package service_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/service"
)

// prometheus is the URL of a running Prometheus.
type prometheus string

// startPrometheus starts one with the configuration in doc.go, for an agent with this
// URL and token, and with short intervals.
func startPrometheus(t *testing.T, agent, token string) prometheus {
	program, err := filepath.Abs("../bin/prometheus") // from make tools
	if _, missing := os.Stat(program); err != nil || missing != nil {
		program = need.Program(t, "prometheus", "prometheus")
	}

	page, err := os.ReadFile("doc.go")
	block := regexp.MustCompile(`//\tscrape_configs:\n(//\t.*\n)+`).Find(page)
	if block == nil {
		t.Fatal("doc.go has no configuration:", err)
	}

	dir := t.TempDir()
	config := "global: {scrape_interval: 1s}\n" + strings.ReplaceAll(string(block), "//\t", "")
	for documented, here := range map[string]string{
		"http://10.0.0.1:2033/prometheus-sd/api": agent + "/prometheus-sd/api?timeout=500ms",
		"refresh_interval: 15s":                  "refresh_interval: 1s",
		"/etc/prometheus":                        dir,
	} {
		if !strings.Contains(config, documented) {
			t.Fatalf("the configuration lacks %s", documented)
		}
		config = strings.Replace(config, documented, here, 1)
	}
	for name, text := range map[string]string{"prometheus.yml": config, "kith.token": token + "\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	address := fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	cmd := exec.Command(program,
		"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+address, "--log.level=warn")
	cmd.Dir = dir
	process.Start(t, cmd)
	return prometheus("http://" + address)
}

// get returns the body of a reply, nil after an error.
func (p prometheus) get(path string) []byte {
	time.Sleep(100 * time.Millisecond) // callers poll, and replies are costly
	resp, err := http.Get(string(p) + path)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()

	body, _ := io.ReadAll(resp.Body)
	return body
}

// checkTargets returns an error unless the targets have these states and labels.
func (p prometheus) checkTargets(want ...string) error {
	var reply struct {
		Data struct {
			ActiveTargets []struct {
				Labels map[string]string
				Health string
			}
		}
	}
	if err := json.Unmarshal(p.get("/api/v1/targets"), &reply); err != nil {
		return err
	}

	var got []string
	for _, target := range reply.Data.ActiveTargets {
		got = append(got, fmt.Sprint(target.Health, " ", target.Labels))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("the targets are %q, want %q", got, want)
	}
	return nil
}

// failures returns how often discovery has failed.
func (p prometheus) failures() (n int) {
	if m := regexp.MustCompile(`(?m)^prometheus_sd_http_failures_total (\d+)$`).FindSubmatch(p.get("/metrics")); m != nil {
		n, _ = strconv.Atoi(string(m[1]))
	}
	return n
}

// exporter serves a metric until the test ends, and returns its address.
func exporter(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintln(w, "answer 42")
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// TestPrometheus: it scrapes the instances, keeps them while the cluster has no majority, and drops
// one that withdraws.
func TestPrometheus(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	alpha := c.Node("alpha")
	agent := httptest.NewServer(httpapi.New(alpha, httpapi.Options{Token: "all", ReadToken: "look"}))
	t.Cleanup(agent.Close)

	var sick atomic.Bool
	first, second := exporter(t), exporter(t)
	_, port, _ := strings.Cut(second, ":")
	register(t, alpha, service.Config{Address: "127.0.0.1:1", Labels: map[string]string{"metrics_port": port}})
	register(t, alpha, service.Config{Address: first, Labels: map[string]string{"city": `"Köln"`, "job": "x", "__address__": "127.0.0.1:1"}, Health: func(context.Context) error {
		if sick.Load() {
			return errors.New("sick")
		}
		return nil
	}})
	if _, err := alpha.Group("service/api").Join(t.Context()); err != nil { // no registration
		t.Fatal(err)
	}

	p := startPrometheus(t, agent.URL, "look")
	defer http.DefaultClient.CloseIdleConnections()
	unsteady := "up map[instance:" + first + ` job:api label___address__:127.0.0.1:1 label_city:"Köln" label_job:x node:alpha]`
	steady := "up map[instance:" + second + " job:api label_metrics_port:" + port + " node:alpha]"
	wait.NoError(t, func() error { return p.checkTargets(unsteady, steady) })

	// Prometheus applies new lists every five seconds, and sessions last as long.
	c.Kill("bravo")
	c.Kill("charlie")
	before := p.failures()
	wait.Until(t, "discovery has failed for a while", func() bool {
		// A slow scrape marks a target as down for a moment. One that was dropped would stay away.
		wait.NoError(t, func() error { return p.checkTargets(unsteady, steady) })
		return p.failures() >= before+8
	})

	sick.Store(true)
	c.Restart("bravo")
	wait.NoError(t, func() error { return p.checkTargets(steady) })
}
