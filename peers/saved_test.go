package peers

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/textfile/savedforms"
)

func TestSavedForms(t *testing.T) {
	want := some(3)
	want.Peers[0].Description = "Zürich “east”"

	for _, form := range savedforms.All(string(encoded(t, want))) {
		t.Run(form.Name, func(t *testing.T) {
			if list, err := LoadFrom(inDir(t, string(form.Data))); err != nil || !list.same(want) {
				t.Errorf("from a file: got %v, %v", list, err)
			}

			server := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(form.Data) })
			if list, err := SyncFrom(server.URL, "key"); err != nil || !list.same(want) {
				t.Errorf("from a server: got %v, %v", list, err)
			}
		})
	}
}

func TestInfoAndNestedKeys(t *testing.T) {
	for _, c := range []struct {
		name, head, peer string
		label            string
		ignored          bool
		warning, fault   string
	}{
		{name: "label", head: `"info": {"cluster": "shop"}`, label: "shop"},
		{name: "null", head: `"info": {"cluster": null}`},
		{name: "other metadata", head: `"info": {"clusters": ["a"], "a": 1, "A": 2}`},
		{name: "capital", head: `"info": {"Cluster": "shop"}`, ignored: true, warning: "1:11: info.Cluster: not used"},
		{name: "both", head: `"info": {"cluster": "a", "CLUSTER": "b"}`, label: "a", ignored: true, warning: "info.CLUSTER"},
		{name: "typo", head: `"info": {"clutser": "shop"}`, ignored: true, warning: `exactly "cluster"`},
		{name: "number", head: `"info": {"cluster": 2024}`, ignored: true, warning: "must be a string"},
		{name: "outside of info", head: `"cluster": "shop"`, ignored: true, warning: "belongs in info"},
		{name: "other key", head: `"info": {"cluster_name": "shop"}`, warning: "info.cluster_name: not used"},
		{name: "space", head: `"info": {"cluster": "shop "}`, label: "shop ", warning: "part of the label"},
		{name: "unprintable", head: `"info": {"cluster": "a\tb"}`, label: "a\tb", warning: "cannot be the label"},
		{name: "two labels", head: `"info": {"cluster": "a", "cluster": "b"}`, label: "b", fault: "1:27: info.cluster: the key occurs twice"},
		{name: "same label twice", head: `"info": {"cluster": "a", "cluster": "a"}`, label: "a", warning: "occurs twice"},
		{name: "two comments", head: `"info": {"//": "a", "//": "b"}`, warning: "occurs twice"},
		{name: "two zones", head: `"info": {}`, peer: `, "aws_instance": {"zone": "a", "zone": "b"}`, fault: "aws_instance.zone: the key occurs twice"},
	} {
		t.Run(c.name, func(t *testing.T) {
			const file = `{%s, "replicas": [{"pid": 1, "name": "alpha", "ip_address": "10.0.0.1", "port": 7000%s}]}`
			list, err := LoadFrom(inDir(t, fmt.Sprintf(file, c.head, c.peer)))
			must(t, err)

			if label, err := list.Cluster(); label != c.label || (err != nil) != c.ignored {
				t.Errorf("Cluster returns %q, %v", label, err)
			}
			if got := list.Warnings(); (len(got) == 0) != (c.warning == "") || !strings.Contains(fmt.Sprint(got), c.warning) {
				t.Errorf("the warnings are %v, want %q", got, c.warning)
			}
			if err := list.Validate(); (err == nil) != (c.fault == "") || !strings.Contains(fmt.Sprint(err), c.fault) {
				t.Errorf("Validate returns %v, want %q", err, c.fault)
			}
		})
	}
}

// A file server without ETags answers "not modified" for every file that is not newer.
func TestSyncerFollowsRollback(t *testing.T) {
	now := time.Now()
	versions := []struct {
		peers    int
		modified time.Time
	}{{4, now}, {3, now.Add(-time.Hour)}, {5, now.Add(-time.Hour)}}

	var current atomic.Int32
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		v := versions[current.Load()]
		http.ServeContent(w, r, "peers.json", v.modified, bytes.NewReader(encoded(t, some(v.peers))))
	})
	s, err := NewSyncer(SyncerConfig{URL: server.URL})
	must(t, err)

	for i, v := range versions {
		current.Store(int32(i))
		must(t, s.Once(t.Context()))
		if got := len(s.Current().Peers); got != v.peers {
			t.Errorf("version %d: got %d peers, want %d", i, got, v.peers)
		}
	}
}

func TestSyncTrimsURLAndKey(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Api-Key") == "key" {
			w.Write(encoded(t, some(1)))
		}
	})

	_, err := SyncFrom(server.URL+"\r", "\ufeffkey\r\n")
	must(t, err)
}

func TestSyncErrorsShowNoSecret(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("<html>")) })
	host := strings.TrimPrefix(server.URL, "http://")

	for _, url := range []string{
		"hunter2", "http://user:hunter2/x@" + host, "http://user:hunter2#@" + host, "http://user:hunter2",
		"http://user:hunter2@" + host, server.URL + "?key=hunter2", server.URL + "#hunter2",
	} {
		if _, err := SyncFrom(url, "key"); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", url, err)
		}
	}
}
