package main

import (
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/replica"
)

// receiver passes requests to the test, which sends the status of the reply.
type receiver struct {
	got    chan string
	status chan int
}

func (r receiver) RoundTrip(req *http.Request) (*http.Response, error) {
	item, _ := io.ReadAll(req.Body)
	r.got <- req.Header.Get("Idempotency-Key") + " " + string(item)
	select {
	case status := <-r.status:
		return &http.Response{StatusCode: status, Body: http.NoBody}, nil
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
}

func TestDeliveryOutlastsErrorAndCrash(t *testing.T) {
	s := shop{addr: ":8080", receiver: "http://receiver/", client: new(http.Client)}
	opts := replicatest.Options(t, replica.Config{}, s.run)
	opts.Logger = slog.New(slog.DiscardHandler)

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		r := receiver{make(chan string, 10), make(chan int)}
		s.client.Transport = r

		for _, put := range []struct {
			item string
			want int
		}{{"t\xe9", http.StatusBadRequest}, {"tea", http.StatusCreated}, {"tea", http.StatusConflict}} {
			req, _ := http.NewRequest(http.MethodPut, "http://bravo:8080/orders/17", strings.NewReader(put.item))
			reply, err := c.Client().Do(req)
			if err != nil || reply.StatusCode != put.want {
				t.Fatalf("got %v, error %v", reply, err)
			}
			reply.Body.Close()
		}

		r.status <- http.StatusBadGateway
		got := []string{<-r.got, <-r.got}
		shipments := func() *jobs.Queue[order] { return jobs.New[order](c.Node("alpha"), "shipments", jobs.Options{}) }
		job, err := shipments().Get(t.Context(), "17")
		if err != nil {
			t.Fatal(err)
		}
		c.Kill(job.Worker) // the receiver has the request, and has not answered

		got = append(got, <-r.got)
		r.status <- http.StatusOK
		c.Restart(job.Worker)
		time.Sleep(time.Minute)

		err = shipments().Wait(t.Context(), "17")
		if err != nil || len(r.got) > 0 || !slices.Equal(got, slices.Repeat([]string{"order-17 tea"}, 3)) {
			t.Errorf("deliveries: %q and %d more; error %v", got, len(r.got), err)
		}
	})
}
