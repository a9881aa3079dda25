package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/phrase"
)

const (
	// minQuota and maxQuota are the range of state_bytes.
	minQuota, maxQuota = 1 << 10, 1 << 40
	// quotaPause is the time between two attempts to set the quota.
	quotaPause = time.Second
)

// quotaFlag adds the flag --quota of kith agent.
func quotaFlag(f *pflag.FlagSet, bytes *uint64) {
	const usage = "set the cluster's limit state_bytes to this `size`, such as 512MiB, when this node starts (default: keep it)"

	f.Func("quota", usage, func(text string) error {
		n, err := parseLimit(text, true)
		if err != nil || n < minQuota || n > maxQuota {
			return errors.New("give a size from 1KiB to 1TiB, such as 512MiB")
		}
		*bytes = n
		return nil
	})
}

// applyQuota sets the quota of the cluster, once. It blocks until then, or until ctx or the node ends.
func applyQuota(ctx context.Context, node *kith.Node, bytes uint64) {
	for {
		err := setQuota(ctx, node, bytes)
		if err == nil {
			return
		}
		node.Logger().Debug("cannot set the quota yet", "error", err)

		select {
		case <-time.After(quotaPause):
		case <-ctx.Done():
			return
		case <-node.Context().Done():
			return
		}
	}
}

func setQuota(ctx context.Context, node *kith.Node, bytes uint64) error {
	limits, err := node.Limits(ctx)
	if err != nil || limits.StateBytes == bytes {
		return err
	}

	before := limits.StateBytes
	limits.StateBytes = bytes
	if err := node.SetLimits(ctx, limits); err != nil {
		return err
	}

	node.Logger().Info("changed the quota", "from", phrase.Size(int64(before)), "to", phrase.Size(int64(bytes)))
	return nil
}
