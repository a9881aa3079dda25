package locate

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

func pairAt(port uint16) *peers.Peers {
	return &peers.Peers{Peers: []*peers.Peer{
		{PID: 1, Name: "alpha", IPAddr: "192.0.2.1", Port: port},
		{PID: 2, Name: "bravo", IPAddr: "192.0.2.2", Port: port},
	}}
}

// furnish creates a directory of alpha with one kind of content.
func furnish(dir, kind string) error {
	fs := disk.System{}
	if err := fs.MkdirAll(dir); err != nil {
		return err
	}

	id, list := bootstrap.NewCluster("alpha", 1, time.Now()), pairAt(6000)
	switch kind {
	case "empty":
		return nil
	case "crowd":
		var err error
		for i := range 100 {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600))
		}
		return err
	case "lock":
		return os.WriteFile(filepath.Join(dir, "lock"), nil, 0o600)
	case "owner":
		return statedir.Claim(fs, dir, statedir.Node{Name: "alpha", Address: list.Peers[0].ControlEndpoint()})
	case "begun":
		return os.WriteFile(filepath.Join(dir, "unfinished-restore"), []byte("alpha\n"), 0o600)
	case "alone":
		id.Alone = true
	case "other-port":
		list = pairAt(6100)
	case "other-label":
		list.Info = map[string]any{"cluster": "mailer"}
	}
	return errors.Join(fs.MkdirAll(filepath.Join(dir, "log")), peerlist.Base{Read: list}.Save(fs, dir), bootstrap.InDirectory(fs, dir).Save(id))
}

func TestStartBesideRestore(t *testing.T) {
	const misplaced, unfinished, larger = "has a restore for alpha", "has an unfinished restore", "of a larger cluster"
	single := &peers.Peers{Peers: pairAt(6000).Peers[:1]}

	for name, tc := range map[string]struct {
		content string // DIRECTORY=KIND, below the parent
		Settings
		refusal string
		dir     string // of the node, after the remedy for a misplaced restore
	}{
		"in the parent":            {content: ".=restore", refusal: misplaced, dir: "kith/alpha"},
		"with new ports":           {content: ".=other-port", refusal: misplaced, dir: "kith/alpha"},
		"under a wrong label":      {content: "shop/alpha=restore", refusal: misplaced, dir: "kith/alpha"},
		"among many files":         {content: "shop=crowd shop/alpha=restore", refusal: misplaced, dir: "kith/alpha"},
		"one level too high":       {content: "kith=restore", refusal: misplaced, dir: "kith/alpha"},
		"too high, with new ports": {content: "kith=other-port", refusal: misplaced, dir: "kith/alpha"},
		"too high, before a join":  {content: "kith=restore", Settings: Settings{Joins: true}, refusal: misplaced, dir: "kith/alpha"},
		"node has only waited":     {content: ".=restore kith/alpha=owner", refusal: misplaced, dir: "kith/alpha"},
		"below Config.Dir":         {content: "shop/alpha=restore", Settings: Settings{Dir: "."}, refusal: misplaced, dir: "."},
		"cluster of one":           {content: ".=restore", Settings: Settings{Peers: single}, refusal: misplaced, dir: "kith/alpha"},
		"node that joins":          {content: ".=restore", Settings: Settings{Joins: true}, refusal: misplaced, dir: "kith/alpha"},
		"alone beside a neighbor":  {content: "kith/alpha=other-port", Settings: Settings{Peers: single}, refusal: larger},
		"unfinished in the parent": {content: ".=begun", refusal: unfinished},
		"unfinished by default":    {content: "kith/alpha=begun", refusal: unfinished},
		"unfinished by name":       {content: "alpha=begun", refusal: unfinished},
		"unfinished in Config.Dir": {content: "x=begun", Settings: Settings{Dir: "x"}, refusal: unfinished},
		"unfinished before a join": {content: "x=begun", Settings: Settings{Dir: "x", Joins: true}, refusal: unfinished},
		"unfinished recovery":      {content: "kith/alpha=owner kith/alpha/recovery=restore", refusal: unfinished},
		"unfinished and too high":  {content: "kith=begun", refusal: unfinished},
		"unfinished, wrong label":  {content: "shop/alpha/recovery=restore", refusal: unfinished},
		"unfinished by 0.9.0":      {content: ".=lock recovery/snapshots=empty", refusal: unfinished},

		"in the default place":     {content: "kith/alpha=restore", dir: "kith/alpha"},
		"called after the node":    {content: "alpha=restore", dir: "alpha"},
		"restored a second time":   {content: ".=restore kith/alpha=restore", dir: "kith/alpha"},
		"state of its own":         {content: ".=restore kith/alpha=alone kith/alpha=owner", dir: "kith/alpha"},
		"former state is intact":   {content: "x=alone x=begun", Settings: Settings{Dir: "x"}, dir: "x"},
		"for another name":         {content: ".=restore", Settings: Settings{Identity: Identity{Name: "bravo"}}, dir: "kith/bravo"},
		"begun for another name":   {content: ".=begun", Settings: Settings{Identity: Identity{Name: "bravo"}}, dir: "kith/bravo"},
		"another configured place": {content: ".=restore", Settings: Settings{Dir: "x"}, dir: "x"},
		"another service's port":   {content: "mailer/alpha=other-port", dir: "kith/alpha"},
		"another service's label":  {content: "mailer/alpha=other-label", dir: "kith/alpha"},
		"another configured label": {content: "dev/alpha=restore", Settings: Settings{Cluster: "test"}, dir: "test/alpha"},
		"another's is unfinished":  {content: "mailer/alpha/recovery=other-port", dir: "kith/alpha"},
		"used by another node":     {content: ".=restore .=owner", dir: "kith/alpha"},
		"no restore":               {content: ".=alone", dir: "kith/alpha"},
		"set aside":                {content: "alpha.old=restore", dir: "kith/alpha"},
		"the program's directory":  {content: "x/recovery/log=empty", Settings: Settings{Dir: "x"}, dir: "x"},
		"observer":                 {content: ".=restore", Settings: Settings{Observer: true}},
	} {
		t.Run(name, func(t *testing.T) {
			parent := filepath.Join(t.TempDir(), "the state")
			t.Setenv("STATE_DIRECTORY", parent)
			for item := range strings.FieldsSeq(tc.content) {
				dir, kind, _ := strings.Cut(item, "=")
				if err := furnish(filepath.Join(parent, dir), kind); err != nil {
					t.Fatal(err)
				}
			}

			f := Facts{Settings: tc.Settings}
			f.Name, f.Insecure = cmp.Or(f.Name, "alpha"), true
			if f.Dir != "" {
				f.Dir = filepath.Join(parent, f.Dir)
			}
			if !f.Joins {
				f.Peers = cmp.Or(f.Peers, pairAt(6000))
			}
			resolve := func() (Decision, error) {
				d, err := Resolve(f.Refresh(disk.System{}), disk.System{})
				return d, cmp.Or(err, d.DirErr)
			}

			d, err := resolve()
			if tc.refusal != "" && (err == nil || !strings.Contains(err.Error(), tc.refusal)) {
				t.Fatalf("got %v, want %q", err, tc.refusal)
			}
			switch tc.refusal {
			case unfinished, larger:
				return
			case misplaced:
				remedy := strings.Split(err.Error(), "`")[1]
				if out, err := exec.Command("sh", "-c", remedy).CombinedOutput(); err != nil || !exists(filepath.Join(parent, tc.dir, "log")) {
					t.Fatalf("%s: %v: %s", remedy, err, out)
				}
				d, err = resolve()
			}

			dir := d.Dir.Path
			if len(d.Restored) > 0 {
				dir = d.Restored[0].Dir
			}
			if dir, _ = filepath.Rel(parent, dir); err != nil || dir != tc.dir {
				t.Errorf("directory %q, error %v; want %q", dir, err, tc.dir)
			}
		})
	}
}

// An operator whose program has no setting for the directory can run the command in the error.
func TestCommandAdoptsPartialMatch(t *testing.T) {
	for _, former := range []statedir.Node{{Cluster: "shop"}, {Key: "other", Peers: "/gone.json"}} {
		parent, fs := filepath.Join(t.TempDir(), "the state"), disk.System{}
		t.Setenv("STATE_DIRECTORY", parent)
		former.Name, former.Address = "alpha", pairAt(6000).Peers[0].ControlEndpoint()
		dir := Facts{Parent: parent}.defaultDir(former)
		if err := errors.Join(furnish(dir, "alone"), statedir.Claim(fs, dir, former)); err != nil {
			t.Fatal(err)
		}

		f := Facts{Name: "alpha", Peers: pairAt(6000)}
		d, _ := Resolve(f.Refresh(fs), fs)
		if !errors.Is(d.DirErr, ErrUnclear) {
			t.Fatalf("beside %+v: directory %q, error %v", former, d.Dir.Path, d.DirErr)
		}
		if out, err := exec.Command("sh", "-c", strings.Split(d.DirErr.Error(), "`")[1]).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", d.DirErr, err, out)
		}
		if d, err := Resolve(f.Refresh(fs), fs); err != nil || d.DirErr != nil || !exists(filepath.Join(d.Dir.Path, "log")) {
			t.Errorf("after the command: directory %q, errors %v and %v", d.Dir.Path, err, d.DirErr)
		}
	}
}
