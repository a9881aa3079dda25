package endpoint

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/migrate"
	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// OpenStateDir finds, creates and locks the state directory, and migrates the state of release 0.2.0.
// An observer has none, nor has a cluster of one without a configured directory, unless it had one
// before or may join a cluster: then dir is "" and lock nil. The caller closes lock.
func (e *Endpoint) OpenStateDir(list *peers.Peers) (dir string, lock io.Closer, err error) {
	if e.cfg.Observer != nil {
		return "", nil, nil
	}
	if e.cfg.Dir == "" && len(list.Peers) < 2 && (e.cfg.Standalone || !e.cfg.Durable && !e.mayHaveState(list)) {
		if !e.cfg.Standalone {
			e.cfg.Log.Warn("a cluster of one keeps its state in memory: a restart loses all keys, and fencing tokens repeat",
				"remedy", "set Config.Dir (kith agent --dir)")
		}
		return "", nil, nil
	}
	const remedy = "name one that this user may write with Config.Dir (kith agent --dir) or $STATE_DIRECTORY"
	fs, self := e.cfg.Host.FS, e.dirOwner(e.Self, list)
	self.Named = e.cfg.Named
	if dir, err = e.findDir(list, self); err != nil {
		return "", nil, err
	}
	if err := e.createDir(dir); err != nil {
		return "", nil, fmt.Errorf("kith: state directory: %w; %s", err, remedy)
	}
	lock, err = fs.Lock(filepath.Join(dir, "lock"))
	if held, ok := errors.AsType[*disk.LockedError](err); ok {
		return "", nil, fmt.Errorf("kith: the state directory %s is in use: %w; stop that process, or give this node a directory of its own (Config.Dir, kith agent --dir)", dir, retry.InUse(held))
	}
	if err != nil {
		return "", nil, fmt.Errorf("kith: state directory: %w; %s", err, remedy)
	}
	if err := statedir.Check(fs, dir, self); err != nil {
		return "", nil, errors.Join(fmt.Errorf("kith: state directory %w", err), lock.Close())
	}
	if err := statedir.Claim(fs, dir, self); err != nil {
		e.cfg.Log.Warn("cannot record the owner of the state directory: it may not be found after a change of name and address", "dir", dir, "error", err)
	}
	e.cfg.Log.Info("state directory", "dir", dir)

	if err := migrate.Run(fs, dir, e.cfg.Log); err != nil {
		return "", nil, errors.Join(fmt.Errorf("kith: %w", err), lock.Close())
	}
	return dir, lock, nil
}

// dirOwner returns what a peer's state directory is recognised by.
func (e *Endpoint) dirOwner(p *peers.Peer, list *peers.Peers) statedir.Node {
	n := statedir.Node{Cluster: givenName(e.cfg.Cluster, list), Server: e.cfg.Server, Name: p.Name, Address: p.ControlEndpoint()}
	if e.PeersPath != "" {
		n.Peers, _ = filepath.Abs(e.PeersPath) // relative paths of two projects may be equal
	}
	if !e.Key.IsZero() {
		n.Key = e.Key.Fingerprint()
	}
	return n
}

func (e *Endpoint) findDir(list *peers.Peers, self statedir.Node) (string, error) {
	if e.cfg.Dir != "" {
		return filepath.Abs(e.cfg.Dir)
	}
	parent, err := statedir.Parent(os.Geteuid())
	if err != nil {
		return "", err
	}
	if parent, err = filepath.Abs(parent); err != nil {
		return "", fmt.Errorf("kith: state directory: %w", err)
	}
	var others []statedir.Node
	for _, p := range list.Peers {
		if p.Name != self.Name {
			others = append(others, e.dirOwner(p, list))
		}
	}
	dir, err := statedir.Find(e.cfg.Host.FS, parent, self, others)
	if err != nil {
		return "", fmt.Errorf("kith: state directory: %w", err)
	}
	return dir, nil
}

// mayHaveState reports whether this node has a state directory from an earlier run, under any name,
// or whether one of several may be its own.
func (e *Endpoint) mayHaveState(list *peers.Peers) bool {
	dir, err := e.findDir(list, e.dirOwner(e.Self, list))
	if err != nil {
		return errors.Is(err, statedir.ErrUnclear)
	}
	_, err = statedir.Owner(e.cfg.Host.FS, dir)
	return err == nil || statedir.Unclaimed(e.cfg.Host.FS, dir)
}

// createDir creates a missing directory. It rejects a directory or a symbolic link that another user
// may have created.
func (e *Endpoint) createDir(dir string) error {
	if e.cfg.Host.Simulated {
		return e.cfg.Host.FS.MkdirAll(dir)
	}
	if err := safefile.CheckLinks(dir); err != nil {
		return err
	}
	if err := e.cfg.Host.FS.MkdirAll(dir); err != nil {
		return err
	}
	_, err := safefile.Check(dir)
	return err
}
