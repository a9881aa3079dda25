package impatient

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

const hubKey = "live/" + lasting

var liveCalls = []call{
	{"Hub.Publish", func(c *caller) error {
		since := c.markHub()
		return c.claimNow(c.hub().Publish(c.ctx(), c.event()), func() bool { return c.reachedHub(since) })
	}},
	{"Hub.Commit", func(c *caller) error {
		return c.claim(errOf(c.hub().Commit(c.ctx(), kv.Txn().Then(kv.OpSet(c.key(), c.body())), c.event())))
	}},
	{"Hub.Disconnect", func(c *caller) error {
		since := c.markHub()
		return c.claimNow(c.hub().Disconnect(c.ctx(), c.id), func() bool { return c.reachedHub(since) })
	}},
	{"Hub.Serve", func(c *caller) error {
		c.markHub()
		c.beside(0, func(ctx context.Context) error { return c.hub().Publish(ctx, c.event()) })

		// The stream ends only with c.ctx(), so the caller gives up after the reload.
		request := httptest.NewRequestWithContext(c.ctx(), http.MethodGet, "/", nil)
		c.hub().Serve(flushNotifier{httptest.NewRecorder(), c.giveUp}, request, live.Stream{Topics: []string{c.id}})
		return nil
	}},
}

func (c *caller) event() live.Event { return live.Event{Topics: []string{c.id}} }

// markHub publishes an event of no call, and returns a revision at which the hub's key exists.
func (c *caller) markHub() kv.Revision {
	return must(c.hub().Commit(c.patient, kv.Txn(), live.Event{Topics: []string{"mark"}})).Revision
}

// reachedHub reports whether a value of the hub's key has had the topic c.id since a revision.
func (c *caller) reachedHub(since kv.Revision) bool {
	until := c.markHub()
	for change, err := range c.KV().WatchKey(c.patient, hubKey, since) {
		check(err)
		if change.Kind == kv.Resync {
			check(errors.New("the history no longer has the call"))
		}
		if found := bytes.Contains(change.Value, c.body()); found || change.Revision >= until {
			return found
		}
	}
	check(context.Cause(c.patient))
	return false
}

// flushNotifier is a ResponseWriter that calls a function in place of Flush.
type flushNotifier struct {
	http.ResponseWriter
	flushed func()
}

func (w flushNotifier) Flush() { w.flushed() }
