//go:build unix

package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// update is a rolling update, which replaces each replica by one with a new name.
type update struct {
	began time.Time
	old   map[string]*replica // the replicas that ran when the update began
}

func beginUpdate(_ context.Context, c *cluster) (string, error) {
	c.update = &update{began: time.Now(), old: maps.Clone(c.running)}
	c.writer = newWriter("demo/write/during-update/", slices.Collect(maps.Values(c.running))...)
	return c.names() + " write, and the leader counts", nil
}

// replaceLeader returns a step that starts a replica and then stops the first old member of the
// group. That is the leader, because new members are last.
func replaceLeader(name string) func(context.Context, *cluster) (string, error) {
	return func(ctx context.Context, c *cluster) (string, error) {
		if err := c.start(ctx, name); err != nil {
			return "", err
		}
		if err := c.awaitReady(ctx); err != nil {
			return "", err
		}
		c.writer.add(c.running[name])

		old, err := c.firstOldMember(ctx)
		if err != nil {
			return "", err
		}
		delete(c.running, old.name)
		if err := old.terminate(ctx); err != nil {
			return "", err
		}

		leader, err := c.awaitWork(ctx)
		return fmt.Sprintf("%s has retired, %s leads", old.name, leader), err
	}
}

// awaitReady waits until /readyz of each replica allows the next one to be stopped.
func (c *cluster) awaitReady(ctx context.Context) error {
	for _, r := range c.running {
		if err := c.await(ctx, r.name+" passes /readyz", func() bool { return r.isReady(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

func (r *replica) isReady(ctx context.Context) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.api.URL()+"/readyz", nil)
	if err != nil {
		return false
	}
	request.Close = true

	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	reply.Body.Close()
	return reply.StatusCode == http.StatusOK
}

// firstOldMember returns the first member of the group that the update has to replace.
func (c *cluster) firstOldMember(ctx context.Context) (old *replica, err error) {
	err = c.await(ctx, "an old replica is a member of "+workers, func() bool {
		order, _, _ := c.any("").api.Members(ctx, workers, 0)
		for _, name := range order {
			if old = c.update.old[name]; old != nil && c.running[name] != nil {
				return true
			}
		}
		return false
	})
	return old, err
}

// awaitWork waits until a running replica increments the counter, and returns its name.
func (c *cluster) awaitWork(ctx context.Context) (leader string, err error) {
	began := time.Now()
	err = c.await(ctx, "a leader works", func() bool {
		for name, r := range c.running {
			if _, at := r.printed("works "); at.After(began) {
				leader = name
			}
		}
		return leader != ""
	})
	return leader, err
}

// checkReplaced waits until the peers list and consensus have the new replicas, and only those.
func checkReplaced(ctx context.Context, c *cluster) (string, error) {
	for name := range c.update.old {
		if c.running[name] != nil {
			return "", fmt.Errorf("%s still runs", name)
		}
	}

	err := c.await(ctx, "the peers are "+c.names(), func() bool {
		for _, r := range c.running {
			if r.listedPeers(ctx) != c.names() {
				return false
			}
		}
		return true
	})
	if err != nil {
		return "", err
	}

	voters, err := c.awaitVoters(ctx, "three new replicas vote", func(ids map[string]uint64) bool {
		for name := range ids {
			if c.running[name] == nil {
				return false
			}
		}
		return len(ids) == 3
	})
	return fmt.Sprintf("the peers are %s; %s vote", c.names(), voters), err
}

// listedPeers returns the names in the replica's peers list, or nothing if it does not answer.
func (r *replica) listedPeers(ctx context.Context) string {
	reply, _ := r.api.Nodes(ctx)
	var names []string
	for _, node := range reply.Nodes {
		if node.InPeersFile {
			names = append(names, node.Name)
		}
	}

	slices.Sort(names)
	return strings.Join(names, ", ")
}

// names returns the names of the running replicas.
func (c *cluster) names() string {
	return strings.Join(slices.Sorted(maps.Keys(c.running)), ", ")
}
