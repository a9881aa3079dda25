package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Join asks the members at the addresses to add this node to the peers list, and returns that. If
// none does, it returns the list of this node's last run, if there is one with this node. files are
// the paths where the peers file was searched for: the cluster key can be beside them. It sets the
// fields of c that it finds out: Name, Cluster, Dir and Key. It blocks for busyTimeout at most.
//
// A node without a configured name keeps the one that its state directory has.
func (c *Config) Join(ctx context.Context, addrs []string, port uint16, files []string) (*peers.Peers, error) {
	key, err := c.loadKey(files)
	if err != nil {
		return nil, err
	}

	run, name := c.formerRun(key), cmp.Or(c.Name, c.Host.Name)
	r := request{
		JoinRequest:  peerlist.JoinRequest{PID: c.PID, Port: port, Addresses: c.Host.Addresses, Advertise: c.Advertise},
		name:         name,
		key:          key,
		patience:     joinTimeout,
		busyPatience: busyTimeout,
	}

	if former := run.owner.Name; former != name && run.entry(former) != nil {
		renamed := *c
		list, err := renamed.joinAsFormer(ctx, r, run, addrs)

		// If a live node has the former name, this directory is a copy, or that node's.
		if !errors.Is(err, membership.ErrNameTaken) {
			*c = renamed
			return list, err
		}
	}

	c.Name = name
	if run.entry(name) != nil {
		return c.rejoin(ctx, r, run, addrs)
	}
	a, err := c.send(ctx, r, addrs)
	return a.list, c.joinError(ctx, err)
}

// joinAsFormer joins with a state directory that was last used under another name than r's. The
// entry of that name stays this node's. It gets the new name if that is configured.
func (c *Config) joinAsFormer(ctx context.Context, r request, run formerRun, addrs []string) (*peers.Peers, error) {
	r.name = run.owner.Name
	c.resume(run)
	r.continues(run)

	if c.Name != "" {
		r.Rename = c.Name
		a, err := c.send(ctx, r, addrs)
		return a.list, c.joinError(ctx, err)
	}

	c.Name = r.name
	c.Log.Info("recognised this node by its state directory", "name", c.Name, "dir", run.dir)

	r.patience, r.busyPatience = formerTimeout, formerTimeout
	a, err := c.send(ctx, r, addrs)
	if errors.Is(err, membership.ErrNameTaken) {
		return nil, err
	}
	return c.orFormer(ctx, a.list, err, run)
}

// rejoin makes the request of a node that can start without an answer.
func (c *Config) rejoin(ctx context.Context, r request, run formerRun, addrs []string) (*peers.Peers, error) {
	c.resume(run)
	r.continues(run)
	r.patience, r.busyPatience = formerTimeout, formerTimeout

	a, err := c.send(ctx, r, addrs)
	return c.orFormer(ctx, a.list, err, run)
}

// orFormer returns list or, after an error, that of the last run.
func (c *Config) orFormer(ctx context.Context, list *peers.Peers, err error, run formerRun) (*peers.Peers, error) {
	if err == nil || ctx.Err() != nil {
		return list, c.joinError(ctx, err)
	}

	c.Log.Warn("cannot join: starting with the peers list of the last run", "error", err)
	return run.base.Read, nil
}

func (c *Config) joinError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("kith: %s cannot join: %w", c.Name, err)
}

// Resume returns the list that a node which has joined, and has never had a peers file, remembers from
// its last run; nil for other nodes. If there is one, it sets the fields of c as Join does.
func (c *Config) Resume(files []string) *peers.Peers {
	resumed := *c
	key, err := resumed.loadKey(files)
	if err != nil {
		return nil
	}

	run := resumed.formerRun(key)
	resumed.Name = cmp.Or(c.Name, run.owner.Name)
	if run.owner.Name == "" || run.owner.Peers != "" || run.entry(resumed.Name) == nil {
		return nil
	}

	resumed.resume(run)
	*c = resumed
	return run.base.Read
}

// resume continues with the directory and the cluster of the last run.
func (c *Config) resume(run formerRun) {
	c.Dir, c.Cluster = run.dir, cmp.Or(c.Cluster, run.owner.Cluster)
}

// loadKey returns the cluster key, which may be beside any of the files, and sets c.Key.
func (c *Config) loadKey(files []string) (clusterkey.Key, error) {
	beside := ""
	for _, file := range files {
		if HasKeyBeside(file) {
			beside = file
			break
		}
	}

	key, err := findKey(c.Key, beside)
	if err == nil && !key.IsZero() {
		if c.Key == "" {
			c.keyFile = keyFile(beside)
		}
		c.Key = key.Text()
	}
	return key, err
}
