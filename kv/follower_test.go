package kv_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// rejections is a log that counts the records about rejected values.
type rejections struct{ atomic.Int32 }

func (*rejections) Enabled(context.Context, slog.Level) bool { return true }
func (r *rejections) WithAttrs([]slog.Attr) slog.Handler     { return r }
func (r *rejections) WithGroup(string) slog.Handler          { return r }

func (r *rejections) Handle(_ context.Context, record slog.Record) error {
	if record.Level == slog.LevelWarn && strings.Contains(record.Message, "rejects the value") {
		r.Add(1)
	}
	return nil
}

func TestFollowersReportToTheirNode(t *testing.T) {
	type limits struct {
		Uploads int
		Days    int `json:",omitempty"`
	}

	logged := new(rejections)
	kithtest.Virtual(t, 1, kithtest.Options{Seed: 1, Logger: slog.New(logged)}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, node := t.Context(), c.Node("alpha")
		want := func(value, notice, problem string) {
			t.Helper()
			must(node.KV().Set(ctx, "config/limits", []byte(value)))
			time.Sleep(time.Second)

			status, notices := node.Status(), ""
			for _, f := range status.Notices {
				if f.Code == "followed-value" {
					notices += f.Text
				}
			}
			if (notices == "") != (notice == "") || !strings.Contains(notices, notice) ||
				status.Healthy() != (problem == "") || !strings.Contains(fmt.Sprint(status.Problems), problem) {
				t.Errorf("%s has the notices %q and the problems %q", value, notices, status.Problems)
			}
		}

		view := kv.Typed[limits](node.KV().Stale(), "config/", nil)
		one := must(view.Follow(ctx, "limits", kv.FollowOptions[limits]{Default: limits{10, 30}}))
		want(`{"Days": 1, "upload": 5}`, `"config/limits" has fields that the program does not know: upload`, "")
		want(`{}`, "zero despite their defaults, because of omitempty or omitzero: Days", "")
		want(`{"Days": 1}`, "", "")

		// Any store of the node starts from the defaults, also with another type.
		type other struct{ Uploads int }
		others := kv.Typed[other](node.Client("program", time.Minute).KV(), "", nil)
		if got, _, err := others.Update(ctx, "config/limits", func(o other) (other, error) { return o, nil }); got.Uploads != 10 {
			t.Errorf("Update has written %v, error %v", got, err)
		}

		want(`typo`, "", "rejects the value")
		one.Close()
		want(`{}`, "", "")

		all := must(view.FollowAll(ctx, kv.FollowAllOptions[limits]{}))
		want(`{"upload": 5}`, "does not know: upload", "")
		want(`typo`, "does not know: upload", "and uses the value of revision")
		all.Close()
		want(`typo`, "", "")

		if n := logged.Load(); n != 2 {
			t.Errorf("%d rejections were logged, want 2", n)
		}
	})
}
