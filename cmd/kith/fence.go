package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// fenceVariable has the fences of the kith commands that run this one, one on each line, the
// outermost first. $KITH_TOKEN is not enough: a nested command replaces the token, but may leave
// the outer command's name in the environment.
const fenceVariable = "KITH_FENCE"

// fenceHelp describes fenceFlags in the help of the commands that have them.
const fenceHelp = `With --if-held, a command under "kith lock", "kith run" or "kith shards run" changes keys
only while the lock, its rank or the shard is still held; if several are nested, all of
them. Otherwise nothing is changed, and the exit code is 12. Elsewhere, name the holder
with --fence: lock:NAME:TOKEN, group:NAME:TOKEN (the leader), group/N:NAME:TOKEN (one of
the first N) or shard:SET/INDEX:TOKEN.`

// keyWriter is a *client.Client or a *client.Fenced.
type keyWriter interface {
	Set(ctx context.Context, key string, value []byte, o client.WriteOptions) (kv.Revision, error)
	Add(ctx context.Context, key string, delta int64, o client.AddOptions) (kv.AddResult, error)
	Delete(ctx context.Context, key string, o client.WriteOptions) (kv.Revision, error)
	DeletePrefix(ctx context.Context, prefix string) (int, kv.Revision, error)
	Commit(ctx context.Context, t client.Txn) (client.TxnResult, error)
}

// fenceFlags are the flags that make a change of keys conditional on holders. There are two because
// no flag of kith has an optional value.
type fenceFlags struct {
	ifHeld bool
	fences []string
}

func (ff *fenceFlags) add(f *pflag.FlagSet) {
	f.BoolVar(&ff.ifHeld, "if-held", false, "only while the kith command that runs this one is the holder")
	f.StringArrayVar(&ff.fences, "fence", nil, "the same for this `holder`, such as lock:NAME:TOKEN; may be repeated")
}

// writer returns c with the fences that the flags ask for.
func (ff *fenceFlags) writer(a *app, c *client.Client) (keyWriter, error) {
	fences := slices.Clone(ff.fences)
	if ff.ifHeld {
		inherited := a.getenv(fenceVariable)
		if inherited == "" {
			return nil, usageError(errors.New(`--if-held: $KITH_FENCE is not set: run this under ` +
				`"kith lock", "kith run" or "kith shards run", or use --fence lock:NAME:TOKEN`))
		}
		fences = append(fences, inherited)
	}
	if len(fences) == 0 {
		return c, nil
	}

	var holders []kv.Holder
	for line := range strings.SplitSeq(strings.Join(fences, "\n"), "\n") {
		fence, err := httpwire.ParseFence(line)
		if err != nil {
			return nil, usageError(err)
		}
		holders = append(holders, fence)
	}
	return c.IfHeld(holders[0], holders[1:]...), nil
}

// fenceEnv returns the variable for the commands that run while h is held.
func (a *app) fenceEnv(h kv.Holder) string {
	fence, _ := client.FormatFence(h) // --if-held rejects an empty one
	if outer := a.getenv(fenceVariable); outer != "" {
		fence = outer + "\n" + fence
	}
	return fenceVariable + "=" + fence
}
