package locate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
)

// run starts the nodes of a list, written as "name@port name@port", one after the other on one
// machine, and returns their directories.
func run(fs disk.FS, cluster statedir.Node, text string) (dirs []string, err error) {
	list := new(peers.Peers)
	for entry := range strings.FieldsSeq(text) {
		name, number, _ := strings.Cut(entry, "@")
		port, _ := strconv.Atoi(number)
		list.Peers = append(list.Peers, &peers.Peer{Name: name, IPAddr: "127.0.0.1", ControlPort: uint16(port)})
	}

	for _, p := range list.Peers {
		f := Facts{Parent: filepath.FromSlash("/state")}
		found, unowned, _ := statedir.Scan(fs, f.Parent)
		for _, dir := range found {
			run := readRun(fs, dir)
			run.ClusterID = "id"
			f.Runs = append(f.Runs, run)
		}
		f.Unowned = unowned

		d := Decision{Start: list, Owner: cluster}
		d.Owner.Name, d.Owner.Address = p.Name, p.ControlEndpoint()
		if f.chooseDir(&d); d.DirErr != nil {
			return dirs, d.DirErr
		}
		if err := errors.Join(fs.MkdirAll(d.Dir.Path), statedir.Claim(fs, d.Dir.Path, d.Owner)); err != nil {
			return dirs, err
		}
		dirs = append(dirs, strings.TrimPrefix(filepath.ToSlash(d.Dir.Path), "/state/"))
	}
	return dirs, nil
}

// TestSameMachine: after any change between two runs each node finds a directory of its cluster that
// no other node uses, and its own one if it can be identified.
func TestSameMachine(t *testing.T) {
	dir := t.TempDir()
	file, other, gone := filepath.Join(dir, "peers.json"), filepath.Join(dir, "other.json"), filepath.Join(dir, "gone.json")
	for _, path := range []string{file, other} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	project := statedir.Node{Peers: file}
	for name, tc := range map[string]struct {
		first, second statedir.Node
		before, after string
		want          string // the numbers of the first run's directories; - is a new one
		err           error
	}{
		"nothing changed":           {first: project, second: project, before: "a@1 b@2 c@3", after: "a@1 b@2 c@3", want: "0 1 2"},
		"other order":               {first: project, second: project, before: "a@1 b@2 c@3", after: "c@3 a@1 b@2", want: "2 0 1"},
		"all renamed":               {first: project, second: project, before: "a@1 b@2 c@3", after: "x@1 y@2 z@3", want: "0 1 2"},
		"all moved":                 {first: project, second: project, before: "a@1 b@2 c@3", after: "a@7 b@8 c@9", want: "0 1 2"},
		"names shifted":             {first: project, second: project, before: "n1@1 n2@2 n3@3", after: "n0@1 n1@2 n2@3", want: "0 1 2"},
		"addresses shifted":         {first: project, second: project, before: "a@1 b@2 c@3", after: "a@2 b@3 c@4", want: "0 1 2"},
		"addresses exchanged":       {first: project, second: project, before: "a@1 b@2 c@3", after: "a@2 b@1 c@3", want: "0 1 2"},
		"names shifted, last first": {first: project, second: project, before: "n1@1 n2@2 n3@3", after: "n2@3 n1@2 n0@1", want: "2 1 0"},
		"names exchanged":           {first: project, second: project, before: "a@1 b@2", after: "b@1 a@2", want: "1 0"},
		"shifted and moved":         {first: project, second: project, before: "n1@1 n2@2 n3@3", after: "n0@7 n1@8 n2@9", err: ErrUnclear},
		"one renamed and moved":     {first: project, second: project, before: "a@1", after: "x@9", err: ErrUnclear},
		"all renamed and moved":     {first: project, second: project, before: "a@1 b@2 c@3", after: "x@7 y@8 z@9", err: ErrUnclear},
		"one more":                  {first: project, second: project, before: "a@1 b@2 c@3", after: "a@1 b@2 c@3 d@4", want: "0 1 2 -"},
		"another project":           {first: project, second: statedir.Node{Peers: other}, before: "a@1 b@2 c@3", after: "a@1 b@2 c@3", want: "- - -"},
		"another port, too":         {first: project, second: statedir.Node{Peers: other}, before: "a@1 b@2 c@3", after: "a@7 b@8 c@9", want: "- - -"},
		"the file moved":            {first: statedir.Node{Peers: gone}, second: project, before: "a@1 b@2", after: "a@1 b@2", err: ErrUnclear},
		"a name for the cluster":    {first: project, second: statedir.Node{Peers: file, Cluster: "shop"}, before: "a@1 b@2", after: "a@1 b@2", err: ErrUnclear},
		"a key for it":              {first: project, second: statedir.Node{Peers: file, Key: "k"}, before: "a@1 b@2", after: "a@1 b@2", want: "0 1"},
		"file moved, with a key":    {first: statedir.Node{Peers: gone, Key: "k"}, second: statedir.Node{Peers: file, Key: "k"}, before: "a@1 b@2", after: "a@7 b@8", want: "0 1"},
		"clusters with names":       {first: statedir.Node{Cluster: "shop", Peers: file}, second: statedir.Node{Cluster: "blog", Peers: file}, before: "a@1 b@2", after: "a@7 b@8", want: "- -"},
		"another label":             {first: statedir.Node{Cluster: "shop", Peers: file}, second: statedir.Node{Cluster: "blog", Peers: file}, before: "a@1 b@2", after: "a@1 b@2", err: ErrUnclear},
		"a list in the program":     {before: "a@1 b@2", after: "x@1 y@2", want: "0 1"},
	} {
		t.Run(name, func(t *testing.T) {
			fs := memdisk.New().Mount()
			before, err := run(fs, tc.first, tc.before)
			if err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second run finds the same
				after, err := run(fs, tc.second, tc.after)
				if !errors.Is(err, tc.err) {
					t.Fatalf("got %v, want %v", err, tc.err)
				}
				if tc.err != nil {
					if !strings.Contains(filepath.ToSlash(err.Error()), "/state/") || !strings.Contains(err.Error(), "--dir") {
						t.Errorf("the error lacks the remedy: %v", err)
					}
					return
				}
				var got []string
				for _, dir := range after {
					if i := slices.Index(before, dir); i >= 0 {
						got = append(got, fmt.Sprint(i))
					} else {
						got = append(got, "-")
					}
				}
				if strings.Join(got, " ") != tc.want {
					t.Errorf("directories %q, before %q; want %s", after, before, tc.want)
				}
				if slices.Sort(after); len(slices.Compact(after)) != len(got) {
					t.Errorf("two nodes have the same directory: %q", after)
				}
			}
			if again, err := run(fs, tc.first, tc.before); err == nil && strings.Contains(tc.want, "- -") && !slices.Equal(again, before) {
				t.Errorf("the first project finds %q, had %q", again, before)
			}
		})
	}
}

func TestComponent(t *testing.T) {
	for _, name := range []string{".", "..", "a/b", strings.Repeat("é", 64)} {
		if c := component(name); c != filepath.Base(c) || strings.Trim(c, ".") == "" || len(c) > 200 {
			t.Errorf("%q becomes %q", name, c)
		}
	}
}

// TestDirectoryOfFormerRelease: release 0.2.0 used the name of the node alone. Nodes keep using that
// directory, also after they were renamed, and nodes of other clusters do not.
func TestDirectoryOfFormerRelease(t *testing.T) {
	fs := memdisk.New().Mount()
	for _, dir := range []string{"/state/a", "/state/b"} {
		if err := errors.Join(fs.MkdirAll(dir), disk.WriteFile(fs, dir+"/identity.json", nil)); err != nil {
			t.Fatal(err)
		}
	}

	for _, tc := range []struct{ cluster, list, want string }{
		{"shop", "a@1 b@2 c@3", "a b shop/c"},
		{"shop", "c@3 b@2 a@1", "shop/c b a"},
		{"blog", "a@7 b@8", "blog/a blog/b"},
		{"shop", "x@1 y@2 z@3", "a b shop/c"},
		{"shop", "x@1 y@2 z@3", "a b shop/c"},
		{"shop", "b@1 w@2 z@3", "a b shop/c"},
		{"shop", "b@4 w@5 z@6", "a b shop/c"},
		{"shop", "w@6 c@5 b@4", "shop/c b a"},
		{"shop", "w@6 c@5 b@4", "shop/c b a"},
	} {
		dirs, err := run(fs, statedir.Node{Cluster: tc.cluster}, tc.list)
		if got := strings.Join(dirs, " "); err != nil || got != tc.want {
			t.Errorf("%s of %s: got %q, %v; want %q", tc.list, tc.cluster, got, err, tc.want)
		}
	}
}

// TestOtherDirectoriesInParent: what an operator has moved or copied to the parent is not used. It may
// be damaged, or lack votes.
func TestOtherDirectoriesInParent(t *testing.T) {
	self := statedir.Node{Cluster: "shop", Name: "a", Address: "127.0.0.1:1"}

	for name, dirs := range map[string][]string{
		"moved away":               {"/state/a.damaged"},
		"moved away, and replaced": {"/state/a.old", "/state/shop/a"},
		"copied":                   {"/state/a", "/state/shop/a"},
	} {
		t.Run(name, func(t *testing.T) {
			fs := memdisk.New().Mount()
			for _, dir := range dirs {
				err := errors.Join(fs.MkdirAll(dir), disk.WriteFile(fs, dir+"/identity.json", nil), statedir.Claim(fs, dir, self))
				if err != nil {
					t.Fatal(err)
				}
			}

			for _, list := range []string{"a@1", "a@2", "x@2"} {
				if got, err := run(fs, self, list); err != nil || got[0] != "shop/a" {
					t.Errorf("%s got %q, %v; want shop/a", list, got, err)
				}
			}
		})
	}
}
