package locate

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

func TestErrorNamesFaultInEtc(t *testing.T) {
	for _, key := range []string{"/etc/key", "/etc/kith/key"} {
		m := newMachine()
		m.do("key " + key + " k1")
		m.files[abs("/etc/peers.json")] = File{Err: fs.ErrPermission}
		for _, settings := range []string{"", "dir=/srv/data", "observer"} {
			if err := m.start(strings.Fields(settings)).err; !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "chmod a+r") {
				t.Errorf("%s, %q: %v", key, settings, err)
			}
		}

		m.do("file /etc/peers.json 1:6000")
		m.do("address 127.0.0.1")
		if err := m.start(nil).err; !errors.Is(err, ErrNoMatchingPeer) || !strings.Contains(err.Error(), "loopback") {
			t.Errorf("%s, without an address: %v", key, err)
		}
	}
}

func TestFoundFileIsNoCopy(t *testing.T) {
	m, last := newMachine(), abs("/etc/peers.json")
	for _, step := range []string{"file /etc/peers.json 0:6000", "key /etc/key k1", "server /a 1:6000"} {
		m.do(step)
	}

	o := m.start([]string{"url=/a"})
	if o.err != nil || len(o.Warnings) > 0 || m.files[last].List == m.served["/a"] {
		t.Fatalf("a new node: copy %s, warnings %v, error %v", o.Copy.Path, o.Warnings, o.err)
	}
	if l := m.survey(nil).local([]string{o.Copy.Path}); l.List.Path != o.Copy.Path || l.Key.Path != abs("/etc/key") {
		t.Errorf("a command: %+v", l)
	}
}

func TestUnusedFileInEtc(t *testing.T) {
	dir, current, old := t.TempDir(), parseList("1:6000"), time.Now().Add(-time.Hour)
	own, last := filepath.Join(dir, "own.json"), filepath.Join(dir, fileName)
	if err := errors.Join(current.Dump(own), os.Chtimes(own, old, old)); err != nil {
		t.Fatal(err)
	}
	file, server := peerlist.Source{Path: own}, peerlist.Source{Syncer: new(peers.Syncer)}

	for name, tt := range map[string]struct {
		source peerlist.Source
		list   string
		want   []Effect
	}{
		"file, invalid":           {file, "junk", nil},
		"file, a neighbour's":     {file, "1:6100", nil},
		"file, edited by mistake": {file, "0:6000", []Effect{Missed}},
		"server, a neighbour's":   {server, "1:6100", nil},
		"server, outdated":        {server, "0:6000", []Effect{Ignored}},
	} {
		err := os.WriteFile(last, []byte("{,"), 0o600)
		if list := parseList(tt.list); list != nil {
			err = list.Dump(last)
		}
		if err != nil {
			t.Fatal(err)
		}

		s := FileSearch{
			Source:  tt.source,
			Paths:   []string{last},
			Current: func() *peers.Peers { return current },
		}
		if found := s.search(); !slices.EqualFunc(found, tt.want, func(f UnusedFile, want Effect) bool { return f.Effect == want }) {
			t.Errorf("%s: found %v", name, found)
		}
	}
}
