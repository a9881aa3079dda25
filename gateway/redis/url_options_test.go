package redis

import (
	"log/slog"
	"reflect"
	"strings"
	"testing"
)

// Only "make test-newest" has a go-redis with all of these options.
func TestMasterHasThePoolOfADirectServer(t *testing.T) {
	const url = "redis://cache:6379?pool_fifo=true&pool_size=9&pool_timeout=2s&min_idle_conns=1&max_idle_conns=4" +
		"&max_active_conns=8&max_concurrent_dials=3&conn_max_idle_time=1m&conn_max_lifetime=1h&conn_max_lifetime_jitter=5m" +
		"&conn_max_lifetime_reap_interval=7s&context_timeout_enabled=true&disable_identity=true&identity_suffix=x" +
		"&read_buffer_size=8192&write_buffer_size=4096&pipeline_pool_size=2&pipeline_min_idle_conns=1" +
		"&pipeline_read_buffer_size=2048&pipeline_write_buffer_size=1024"

	direct, err := parseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	master, err := parseURL(url + "&master_name=main")
	if err != nil {
		t.Fatal(err)
	}

	direct.server.Network, direct.server.Addr = "", "main"
	if !reflect.DeepEqual(master.server, direct.server) {
		t.Errorf("the master has the options\n%+v, want\n%+v", master.server, direct.server)
	}
}

func TestOverriddenOptionsAreLogged(t *testing.T) {
	const five = "protocol=3&max_retries=5&dial_timeout=9s&read_timeout=9s&write_timeout=9s"
	for query, want := range map[string]string{
		five:                       "dial_timeout, max_retries, protocol, read_timeout, write_timeout",
		five + "&master_name=main": "dial_timeout, max_retries, protocol, read_timeout, write_timeout",
		"min_retry_backoff=1s":     "min_retry_backoff",

		"protocol=2&max_retries=-1&pool_size=3": "",
	} {
		var log strings.Builder
		if _, err := New(Options{URL: "redis://cache?" + query, Logger: slog.New(slog.NewTextHandler(&log, nil))}); err != nil {
			t.Fatal(err)
		}
		if _, got, _ := strings.Cut(log.String(), "options="); strings.Trim(got, "\"\n") != want {
			t.Errorf("%s: the log has %q", query, &log)
		}
	}
}
