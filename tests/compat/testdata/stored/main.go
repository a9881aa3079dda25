// Command stored writes or reads the data that only a program can have: a journal with records after its snapshot,
// a hub of package live, and a queue of jobs. testdata/make-state builds it with a release, and the tests with this
// source.
//
//	stored write      prints the ID of the hub's first event, and ends as in a crash
//	stored read ID    prints the journal's counts, and the events that a browser gets after ID
//	stored jobs       prints the states of the jobs, and then runs those that have not ended
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/shard"
)

type counts map[string]int

func (c *counts) add(key string) int {
	(*c)[key]++
	return (*c)[key]
}

// large is a key that makes the state too large for a snapshot after each small event.
var large = strings.Repeat("x", 4<<10)

func main() {
	ctx := context.Background()
	node := must(kith.Start(ctx, kith.Config{Name: "stored", PeersPath: "peers.json", Observer: true}))
	queue := jobs.New[string](node, "mails", jobs.Options{Remember: 24 * time.Hour})
	if os.Args[1] == "jobs" {
		runJobs(ctx, queue)
		return
	}

	hub := must(live.New(node, "news"))
	publish := func(data string) { check(hub.Publish(ctx, live.Event{Topics: []string{"all"}, Data: data})) }

	set := node.Shards("stored", 1)
	go func() {
		check(set.Run(ctx, func(ctx context.Context, s *shard.Shard) error {
			return must(shard.OpenMachine(ctx, s, (*counts).add)).Serve(nil)
		}))
	}()
	add := func(key string) int { return must(shard.Do[int](ctx, set, "key", key)) }

	if os.Args[1] == "write" {
		addJobs(ctx, queue)
		for _, key := range []string{large, "a", "b", "a"} {
			add(key)
		}

		events := listen(hub, "")
		for _, data := range []string{"first", "second", "third"} {
			publish(data)
		}
		for id, data := range events {
			if data == "first" {
				fmt.Println(id)
				return
			}
		}
		log.Fatal("the stream has ended")
	}

	fmt.Println(add(large)-1, add("a")-1, add("b")-1)
	events := listen(hub, os.Args[2])
	publish("new")
	for _, data := range events {
		if fmt.Println(data); data == "new" {
			return
		}
	}
}

// addJobs leaves a job in each state but running. Its ID is that state, and so are its arguments.
func addJobs(ctx context.Context, queue *jobs.Queue[string]) {
	add := func(id string, option jobs.Option) string { return must(queue.Add(ctx, id, jobs.ID(id), option)) }
	stop := work(ctx, queue, func(_ context.Context, j *jobs.Job[string]) error {
		if j.ID == "set-aside" {
			return jobs.ErrGiveUp
		}
		return nil
	})
	check(queue.Wait(ctx, add("succeeded", nil)))
	if err := queue.Wait(ctx, add("set-aside", nil)); !errors.Is(err, jobs.ErrSetAside) {
		log.Fatal("the job was not set aside: ", err)
	}
	stop()

	check(queue.Cancel(ctx, add("canceled", nil)))
	add("waiting", jobs.Limit("customer", 2))
	add("delayed", jobs.Delay(24*time.Hour))
	must(queue.Add(ctx, "without an ID"))
}

func runJobs(ctx context.Context, queue *jobs.Queue[string]) {
	for _, id := range []string{"succeeded", "canceled", "set-aside", "waiting", "delayed"} {
		_, err := queue.Add(ctx, id, jobs.ID(id))
		fmt.Println(must(queue.Get(ctx, id)).State, errors.Is(err, jobs.ErrExists))
	}

	check(errors.Join(queue.Retry(ctx, "delayed"), queue.Retry(ctx, "set-aside")))
	defer work(ctx, queue, func(_ context.Context, j *jobs.Job[string]) error {
		fmt.Println("ran", j.Args)
		return nil
	})()
	check(queue.Wait(ctx, "set-aside")) // it is the last one
}

// work starts a worker with one slot.
func work(ctx context.Context, queue *jobs.Queue[string], fn func(context.Context, *jobs.Job[string]) error) (stop func()) {
	worker, ended := queue.Worker(1, fn), make(chan error)
	go func() { ended <- worker.Run(ctx) }()
	return func() {
		worker.Stop()
		check(<-ended)
	}
}

// listen opens a stream, and waits for its first event. It yields the IDs and the data of all events.
func listen(hub *live.Hub, lastID string) iter.Seq2[string, string] {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		state := func(context.Context) (string, error) { return "reload", nil }
		hub.Serve(w, r, live.Stream{Topics: []string{"all"}, State: state})
	}))
	lines := bufio.NewScanner(must(http.Get(server.URL + "?lastEventId=" + lastID)).Body)

	next := func() (id, data string) {
		for lines.Scan() {
			switch field, value, _ := strings.Cut(lines.Text(), ":"); {
			case field == "id":
				id = strings.TrimSpace(value)
			case field == "data":
				data = strings.TrimSpace(value)
			case lines.Text() == "" && data != "":
				return id, data
			}
		}
		return "", ""
	}

	id, data := next()
	return func(yield func(id, data string) bool) {
		for data != "" && yield(id, data) {
			id, data = next()
		}
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
