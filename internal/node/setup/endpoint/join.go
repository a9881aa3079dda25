package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Join asks the members at addrs to add this node to the peers list, and returns the new list. The
// argument run describes the node's last run, as its state directory records it. If no member adds
// the node, and the list of that run has an entry for it, Join returns that list instead.
//
// Join sets c.Name, c.Cluster and c.Dir as it learns them. A node without a configured name keeps
// the name that its state directory records. Join normally blocks for busyTimeout at most. If the
// node is new and c.Expect is set, Join waits as long as ctx allows.
func (c *Config) Join(ctx context.Context, addrs []string, port uint16, run locate.Run) (*peers.Peers, error) {
	name := cmp.Or(c.Name, c.Host.Name)
	r := request{
		PID:          c.PID,
		Port:         port,
		KeepPort:     c.KeepPort,
		Addresses:    c.Host.Addresses,
		Advertise:    c.JoinHost(),
		name:         name,
		key:          c.Key,
		patience:     joinTimeout,
		busyPatience: busyTimeout,
	}

	if former := run.Name; former != name && run.Entry(former) != nil {
		renamed := *c
		list, err := renamed.joinAsFormer(ctx, r, run, addrs)

		// If a running node has the former name, the directory belongs to that node or is a copy of its
		// directory. This node then joins under its own name.
		if !errors.Is(err, membership.ErrNameTaken) {
			*c = renamed
			return list, err
		}
	}

	c.Name = name
	if run.Entry(name) != nil {
		return c.rejoin(ctx, r, run, addrs)
	}
	if c.Expect > 0 {
		r.patience, r.busyPatience = 0, 0
	}

	a, err := c.send(ctx, r, addrs)
	if _, alone := errors.AsType[unansweredError](err); alone {
		err = fmt.Errorf("%w\nif the cluster does not exist yet, give all its nodes their expected number "+
			"with Config.Expect (--expect)", err)
	}
	return a.list, c.joinError(ctx, err)
}

// joinAsFormer joins with a state directory that was last used under another name than r.name. The
// node keeps the entry of that former name. If c.Name is set, the entry is renamed to it.
func (c *Config) joinAsFormer(ctx context.Context, r request, run locate.Run, addrs []string) (*peers.Peers, error) {
	r.name = run.Name
	c.resume(run)
	r.continues(run)

	if c.Name != "" {
		r.Rename = c.Name
		a, err := c.send(ctx, r, addrs)
		return a.list, c.joinError(ctx, err)
	}

	c.Name = r.name
	c.Log.Info("recognised this node by its state directory", "name", c.Name, "dir", run.Dir)

	r.patience, r.busyPatience = formerTimeout, formerTimeout
	a, err := c.send(ctx, r, addrs)
	if errors.Is(err, membership.ErrNameTaken) {
		return nil, err
	}
	return c.orFormer(ctx, a.list, err, run)
}

// rejoin sends the request of a node that has joined before, and so can start even if no member
// answers.
func (c *Config) rejoin(ctx context.Context, r request, run locate.Run, addrs []string) (*peers.Peers, error) {
	c.resume(run)
	r.continues(run)
	r.patience, r.busyPatience = formerTimeout, formerTimeout

	a, err := c.send(ctx, r, addrs)
	return c.orFormer(ctx, a.list, err, run)
}

// orFormer returns list if err is nil. If the request has failed and ctx has not ended, it returns
// the list of the last run.
func (c *Config) orFormer(ctx context.Context, list *peers.Peers, err error, run locate.Run) (*peers.Peers, error) {
	if err == nil || ctx.Err() != nil {
		return list, c.joinError(ctx, err)
	}

	c.Log.Warn("cannot join: starting with the peers list of the last run", "error", err)
	return run.Base.Read, nil
}

func (c *Config) joinError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case c.Expect > 0 && errors.Is(err, context.Cause(ctx)): // only ctx ends this wait; err also says why the node could not join
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("kith: %s cannot join: %w", c.Name, err)
}

// resume continues with the directory and the cluster of the last run.
func (c *Config) resume(run locate.Run) {
	c.Dir, c.Cluster = run.Dir, cmp.Or(c.Cluster, run.Cluster)
}
