package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/peers"
)

// retryDelay is the time between attempts to write the first peers file.
const retryDelay = time.Second

// Follow writes the list of peers to the file at path, and again whenever the servers have changed,
// until ctx ends or stop is called. Pass the file to the node, as Config.PeersPath or $PEERS_PATH:
// the node watches the file, so servers that are created join the cluster, and servers that are
// deleted leave it.
//
// Follow blocks until there is a file. If the cloud does not answer, the file from the last run is
// used. If there is no such file, Follow tries again until ctx ends, and then returns an error with
// the last reason. While the list is incomplete or invalid, the file stays as it is. A peer is
// removed only after the cloud has confirmed that its server is gone; for that, Follow keeps the IDs
// of the servers in a second file, whose name is path with .ids appended.
//
// stop waits until the file is not written any more. If another program changes the file, Follow
// does not undo that change until the servers change.
func (s Servers) Follow(ctx context.Context, path string) (stop func(), err error) {
	f := follower{Servers: s, path: path}
	f.Logger = cmp.Or(s.Logger, slog.Default())
	for !f.update(ctx) && !exists(path) {
		if !wakeup.Sleep(ctx, min(retryDelay, f.interval())) {
			return nil, fmt.Errorf("%w, and there is no peers file yet: %w", context.Cause(ctx), f.err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for wakeup.Sleep(ctx, f.interval()) {
			f.update(ctx)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}, nil
}

func (s Servers) interval() time.Duration { return cmp.Or(s.Interval, DefaultInterval) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// follower writes the peers file.
type follower struct {
	Servers
	path string
	last *peers.Peers // the list that was written last; nil before the first write
	ids  serverIDs    // the server IDs of the peers in last
	err  error        // the error of the last attempt
}

// update writes the file if the servers have changed. It returns false if that fails, and logs each reason once.
func (f *follower) update(ctx context.Context) bool {
	asking, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := f.write(asking)
	if err != nil && ctx.Err() == nil && (f.err == nil || f.err.Error() != err.Error()) {
		f.Logger.Warn("cannot follow the servers of the cluster; the peers file stays as it is", "cluster", f.Cluster, "error", err)
	}
	if ctx.Err() == nil || f.err == nil {
		f.err = err
	}
	return err == nil
}

// write asks for the servers, and writes the files that do not match them.
func (f *follower) write(ctx context.Context) error {
	last, known := f.last, f.ids
	if last == nil {
		last, known = f.load()
	}
	list, ids, err := f.next(ctx, known)
	if err != nil {
		return err
	}

	// The peers file comes first, because Dump creates the directory. After a crash between the two,
	// new peers have no ID, which is safe.
	if diff := last.Diff(list); !diff.Empty() {
		if err := list.Dump(f.path); err != nil {
			return err
		}
		f.Logger.Info("the servers of the cluster have changed", "cluster", f.Cluster, "file", f.path, "diff", diff.String())
	}
	f.last, f.ids = list, ids

	if !maps.Equal(ids, loadIDs(f.path)) {
		return ids.save(f.path)
	}
	return nil
}

// load returns the list of the last run, which is empty if there is no file, and its IDs.
func (f *follower) load() (*peers.Peers, serverIDs) {
	list, err := peers.LoadFrom(f.path)
	if err != nil {
		return new(peers.Peers), loadIDs(f.path)
	}

	saved, known := loadIDs(f.path), serverIDs{}
	for _, p := range list.Peers {
		if p != nil {
			known[p.Name] = saved[p.Name]
		}
	}
	return list, known
}
