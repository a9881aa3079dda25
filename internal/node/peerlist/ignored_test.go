package peerlist

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/peers"
)

// lettered returns a list with a peer for each letter.
func lettered(names string) *peers.Peers {
	list := new(peers.Peers)
	for _, c := range names {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(c), Name: string(c), IPAddr: "10.0.0.1", Port: uint16(c)})
	}
	return list
}

// answering is a server that always has this list.
type answering struct{ list *peers.Peers }

func (a answering) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(a.list)
	return w.Result(), err
}

// Each step but "edit" starts the node:
//
//	server ANSWER FILE   with a server, and a file that it does not write
//	copy ANSWER FILE     the same, and the file is its copy
//	old ANSWER           with a server, and without a record
//	file FILE            without a server
//	broken LIST          without a server or a usable file, and with the list of its last run
func TestFileAfterServer(t *testing.T) {
	for _, tt := range []struct{ steps, agreed, outdated string }{
		{"server abcd abc, file abc", "abcd", "d"},
		{"server abcd abc, file cba, file abc", "abcd", "d"},
		{"server abc abc, server abcd abc, file abc", "abcd", "d"},
		{"server abc abcd, file abcd", "abc", "d"},
		{"server abcd bcd, file bcd", "abcd", "a"},
		{"file abc, server abcd abc, file abc", "abcd", "d"},
		{"old abcd, server abcd abc, file abc", "abcd", "d"},
		{"copy abc ab, server abcd abc, file abc", "abcd", "d"},
		{"server abcd abc, broken abcd, edit abc", "abcd", "d"},
		{"server abcd abc, broken abcd, file abc", "abcd", "d"},
		{"server abcd abc, file abc, server abcde abcd, file abcd", "abcde", "e"},
		{"server abc abc, file abc", "abc", ""},

		// Edits apply.
		{"server abcd abc, file abc, edit abce", "abcde", ""},
		{"server abcd abc, file abc, file abce", "abcde", ""},
		{"server abcd abc, file abc, edit abcd, edit abc", "abc", ""},
		{"server abc abcd, file abcd, edit abc, edit abcd", "abcd", ""},
		{"server abcd abc, file abcd, file abc", "abc", ""},
		{"server abcd abc, file abd", "abd", ""},
		{"server abcd abc, server abcd abd, file abd", "abd", ""},
		{"copy abcd abc, file abc", "abc", ""},
		{"old abcd, file abc", "abc", ""},
	} {
		t.Run(tt.steps, func(t *testing.T) {
			dir, cluster := t.TempDir(), &fakeCluster{}
			var r *Reconciler
			for step := range strings.SplitSeq(tt.steps, ", ") {
				words := strings.Fields(step)
				list := lettered(words[1])
				if words[0] != "edit" {
					r = restart(t, cluster, dir, words, list)
				}
				if err := r.Edit(list); err != nil {
					t.Fatal(err)
				}
				if err := r.reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
			}

			agreed, outdated := strings.Join(namesOf(cluster.list), ""), strings.Join(r.Outdated(), "")
			if agreed != tt.agreed || outdated != tt.outdated || len(r.Conflicts()) > 0 {
				t.Errorf("agreed %q, outdated %q, conflicts %v; want %q and %q", agreed, outdated, r.Conflicts(), tt.agreed, tt.outdated)
			}
		})
	}
}

func TestReformattedFileIsNoEdit(t *testing.T) {
	withRack := func(rack string) (list *peers.Peers) {
		text := `{"replicas": [{"pid": 1, "name": "a", "ip_address": "10.0.0.1", "port": 6000, "rack": ` + rack + `}]}`
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			t.Fatal(err)
		}
		return list
	}

	base := Base{Read: lettered("ab"), FileRecord: FileRecord{Ignored: withRack(`{"unit": 2, "row": 1}`)}}
	for rack, want := range map[string]bool{`{"row":1,"unit":2}`: true, `{"row":2,"unit":1}`: false} {
		if got := base.IsOutdated(withRack(rack)); got != want {
			t.Errorf("%s: outdated is %v", rack, got)
		}
	}
}

// restart returns the Reconciler for a step of TestFileAfterServer.
func restart(t *testing.T, cluster Cluster, dir string, step []string, list *peers.Peers) *Reconciler {
	r, err := NewReconciler(cluster, disk.System{}, dir, slog.New(slog.DiscardHandler), func(*peers.Peers) error { return nil })
	if err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(dir, "peers.json")
	cfg := peers.SyncerConfig{URL: "http://server.test", Client: &http.Client{Transport: answering{list}}}
	switch step[0] {
	case "broken":
		r.StandIn(list)
		fallthrough
	case "file":
		r.Describe("a", nil)
		return r
	case "copy":
		cfg.Path = path
		fallthrough
	case "server":
		r.Ignore(File{path, lettered(step[2])})
	}

	server, err := peers.NewSyncer(cfg)
	if err == nil {
		err = server.Once(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	r.Describe("a", server)
	return r
}
