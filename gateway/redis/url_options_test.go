package redis

import (
	"reflect"
	"testing"
)

// Only "make test-newest" has a go-redis with all of these options.
func TestMasterHasThePoolOfADirectServer(t *testing.T) {
	const url = "redis://cache:6379?pool_fifo=true&pool_size=9&pool_timeout=2s&min_idle_conns=1&max_idle_conns=4" +
		"&max_active_conns=8&max_concurrent_dials=3&conn_max_idle_time=1m&conn_max_lifetime=1h&conn_max_lifetime_jitter=5m"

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
