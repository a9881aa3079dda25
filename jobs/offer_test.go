package jobs_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/transport"
)

// reply has the fields of all replies of an offer.
type reply struct {
	ID, Lease     string
	Args, Attempt int
	Held          bool
}

func runOffers(t *testing.T, test func(t *testing.T, c *cluster)) {
	setup{nodes: 3, program: func(r *replica.Replica) { r.Work(jobs.New[int](r.Node(), "q", jobs.Options{}).Offer()) }}.run(t, test)
}

func (c *cluster) try(function, format string, args ...any) (r reply, err error) {
	m, err := c.Nodes()[0].Call(c.t.Context(), "q."+function, fmt.Appendf(nil, format, args...))
	if err == nil {
		err = json.Unmarshal(m.Body, &r)
	}
	return r, err
}

func (c *cluster) call(function, format string, args ...any) reply {
	c.t.Helper()
	r, err := c.try(function, format, args...)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

func TestOutsideWorker(t *testing.T) {
	runOffers(t, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		before := c.revision()
		if idle := c.call("take", ""); idle.ID != "" || c.revision() != before {
			t.Errorf("an empty queue gave %+v, and made %d changes", idle, c.revision()-before)
		}

		c.call("add", `{"args": 7, "id": "x", "delay_seconds": 1}`)
		first := c.call("take", `{"lease_seconds": 30}`)
		if first.ID != "x" || first.Args != 7 || first.Attempt != 1 || c.get("x").Worker != "outside" {
			t.Fatalf("took %+v", first)
		}

		// The lease outlasts a deploy, and renewals keep it.
		for _, name := range kithtest.Names(3) {
			c.Leave(name)
			c.Restart(name).Ready(t.Context())
			if c.call("take", `{"wait_seconds": 15}`).ID != "" || !c.call("renew", `{"lease": %q}`, first.Lease).Held {
				t.Fatalf("the job was lost with %s", name)
			}
		}

		began := time.Now()
		second := c.call("take", `{"wait_seconds": 60}`)
		if took := time.Since(began); second.Attempt != 2 || took < 29*time.Second || took > 32*time.Second {
			t.Fatalf("%v after the last renewal: %+v", took, second)
		}
		if c.call("finish", `{"lease": %q}`, first.Lease).Held || c.call("renew", `{"lease": %q}`, first.Lease).Held {
			t.Error("an expired lease still holds")
		}

		c.call("finish", `{"lease": %q, "error": ""}`, second.Lease)
		third := c.call("take", "")
		if third.Attempt != 3 || !c.call("finish", `{"lease": %q}`, third.Lease).Held || c.get("x").State != kithtype.JobSucceeded {
			t.Errorf("the third run was %+v, and the job is %+v", third, c.get("x"))
		}

		id := c.add(1)
		c.call("finish", `{"lease": %q, "error": "no such file", "give_up": true}`, c.call("take", "").Lease)
		if err := c.queue().Wait(t.Context(), id); !errors.Is(err, jobs.ErrSetAside) || !strings.Contains(err.Error(), "no such file") {
			t.Errorf("after give_up: %v", err)
		}

		id = c.add(2)
		canceled := c.call("take", "")
		c.queue().Cancel(t.Context(), id)
		if c.call("renew", `{"lease": %q}`, canceled.Lease).Held || c.call("finish", `{"lease": %q}`, canceled.Lease).Held {
			t.Error("a canceled job is still held")
		}
		if page, _ := c.Node("alpha").KV().List(t.Context(), "kith/jobs/q/worker/"); len(page.Entries) > 0 {
			t.Errorf("workers are left: %v", page.Entries)
		}
	})
}

func TestOfferRefusesBadRequests(t *testing.T) {
	runOffers(t, func(t *testing.T, c *cluster) {
		c.call("add", `{"args": 1, "id": "x"}`)
		for _, test := range []struct{ function, body, code, text string }{
			{"add", `{"args": 1, "id": "x"}`, "exists", `"x"`},
			{"add", `{}`, "bad request", "no arguments"},
			{"add", `{"args": "one"}`, "bad request", "string"},
			{"add", `{"args": 1, "key": "k"}`, "bad request", "at least 1"},
			{"add", `{"args": 1, "delay_seconds": 1e30}`, "bad request", "delay_seconds"},
			{"take", `{"lease_seconds": -1}`, "bad request", "lease_seconds"},
			{"finish", `{}`, "bad request", "no lease"},
			{"finish", `{"lease": "l", "eror": "typo"}`, "bad request", "eror"},
		} {
			_, err := c.try(test.function, "%s", test.body)
			if e, ok := errors.AsType[*transport.RemoteError](err); !ok || e.Code != test.code || !strings.Contains(e.Text, test.text) {
				t.Errorf("%s %s: %v", test.function, test.body, err)
			}
		}
	})
}

// A worker that polls gets a job, although an assignment takes longer than its wait.
func TestTakeWithShortWait(t *testing.T) {
	runOffers(t, func(t *testing.T, c *cluster) {
		id := c.add(1)
		time.Sleep(5 * time.Second)
		if got := c.call("take", `{"wait_seconds": 0.0001}`); got.ID != id {
			t.Errorf("took %+v", got)
		}
	})
}
