//go:build unix

package main

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// joinEcho starts a replica that has no peers file, only the key and the address of alpha.
func joinEcho(ctx context.Context, c *cluster) (string, error) {
	if err := c.start(ctx, "echo"); err != nil {
		return "", err
	}
	now, err := c.awaitVoters(ctx, "all five vote", func(ids map[string]uint64) bool { return len(ids) == 5 })
	return "delta and echo become voters: " + now, err
}

// wipeCharlie deletes the state of a voter. The new process joins as a new member, because the votes of the former one are lost.
func wipeCharlie(ctx context.Context, c *cluster) (string, error) {
	before, err := voters(ctx, c.running["alpha"])
	if err != nil {
		return "", err
	}
	c.kill("charlie")
	if err := os.RemoveAll(filepath.Join(c.dir, "charlie")); err != nil {
		return "", err
	}
	if err := c.start(ctx, "charlie"); err != nil {
		return "", err
	}
	_, err = c.awaitVoters(ctx, "charlie votes again", func(ids map[string]uint64) bool {
		return len(ids) == 5 && ids["charlie"] > before["charlie"]
	})
	return "it gets the state from the others, and votes again", err
}

func removeBravo(ctx context.Context, c *cluster) (string, error) {
	if err := c.peers.Remove("bravo"); err != nil {
		return "", err
	}
	if err := c.writePeers(); err != nil {
		return "", err
	}
	if _, err := c.running["alpha"].api.RemovePeer(ctx, "bravo"); err != nil { // editing only the files would take 90 s
		return "", err
	}
	defer c.running["bravo"].kill()
	delete(c.running, "bravo")
	now, err := c.awaitVoters(ctx, "bravo is removed", func(ids map[string]uint64) bool { return len(ids) == 3 && ids["bravo"] == 0 })
	return "of four nodes, three vote: " + now, err
}

// awaitVoters waits until ok returns true for the voters that each replica reports, and returns their names.
func (c *cluster) awaitVoters(ctx context.Context, what string, ok func(ids map[string]uint64) bool) (names string, err error) {
	err = c.await(ctx, what, func() bool {
		for _, r := range c.running {
			ids, err := voters(ctx, r)
			if err != nil || !ok(ids) {
				return false
			}
			names = strings.Join(slices.Sorted(maps.Keys(ids)), ", ")
		}
		return true
	})
	return names, err
}

// voters returns the Raft IDs of the voters, by name, as the replica sees them.
func voters(ctx context.Context, r *replica) (map[string]uint64, error) {
	status, err := r.api.Status(ctx)
	if err != nil {
		return nil, err
	}
	ids := make(map[string]uint64)
	for _, m := range status.Consensus.Members {
		if m.Voter {
			ids[m.Name] = m.RaftID
		}
	}
	return ids, nil
}
