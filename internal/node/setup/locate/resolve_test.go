package locate

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
)

// lockedDisk notes each attempt to lock a file.
type lockedDisk struct {
	disk.FS
	held   bool
	probed []string
}

func (d *lockedDisk) Lock(path string) (io.Closer, error) {
	if d.probed = append(d.probed, filepath.Dir(path)); d.held {
		return nil, errors.New("held")
	}
	return io.NopCloser(nil), nil
}

// A run with the node's name and port at another address is its own, unless a process has it.
func TestResolveProbesOnlyWhatDecides(t *testing.T) {
	self := &peers.Peer{PID: 1, Name: "alpha", IPAddr: "10.0.0.1", ControlPort: 7000}
	f := Facts{
		Name: "alpha", Peers: &peers.Peers{Peers: []*peers.Peer{self}},
		Runs: []Run{
			{Name: "bravo", Address: "10.0.0.2:7000", Dir: "other", ClusterID: "1"},
			{Name: "alpha", Address: "10.0.0.3:7000", Dir: "namesake", ClusterID: "1"},
		},
	}

	for held, want := range map[bool]error{false: ErrUnclear, true: nil} {
		files := &lockedDisk{FS: memdisk.New().Mount(), held: held}
		d, err := Resolve(f, files)
		if err != nil || !errors.Is(d.DirErr, want) || !slices.Equal(slices.Compact(files.probed), []string{"namesake"}) {
			t.Errorf("held %v: probed %v; errors %v and %v", held, files.probed, err, d.DirErr)
		}
	}
}

func TestDecideUsesTheWorkDirOfTheFacts(t *testing.T) {
	f := Facts{Dir: "state", Standalone: true, WorkDir: WorkDir(abs("/srv"))}
	if d, err := Decide(f); err != nil || d.Dir.Path != abs("/srv/state") {
		t.Errorf("got %q, %v", d.Dir.Path, err)
	}
}

func TestWorkDirAgreesWithTheSystem(t *testing.T) {
	dir := Facts{}.RefreshFiles().WorkDir
	drive := filepath.VolumeName(string(dir))
	for _, path := range []string{"", ".", "peers.json", "../a//b/", "/etc/../peers.json", drive + "a", abs("a")} {
		if got := dir.abs(path); got != abs(path) {
			t.Errorf("%q: got %q, want %q", path, got, abs(path))
		}
	}
}
