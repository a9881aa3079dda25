// Command workload writes keys and holds a lock, and reports both to TestKubernetes.
//
//	workload observer    as an observer of the chart
//	workload client URL  through the HTTP API, with the token in $TOKEN
//	workload pause       only waits, as the first process of each pod
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

const (
	recorder = "10.99.0.1:9000"

	writePause   = 100 * time.Millisecond
	writeTimeout = time.Second
	holdTime     = 8 * time.Second
	holdReport   = 25 * time.Millisecond
)

// held is a lock of a node or of a client.
type held interface {
	Token() uint64
	Context() context.Context
	Release(context.Context) error
}

// workload is one process that uses the cluster.
type workload struct {
	set     func(ctx context.Context, key string) error
	acquire func(context.Context) (held, error)

	name    string
	reports net.Conn
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	var err error
	switch os.Args[1] {
	case "observer":
		err = runObserver(ctx)
	case "client":
		err = runClient(ctx, os.Args[2])
	case "pause":
		<-ctx.Done()
	}
	if err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func runObserver(ctx context.Context) error {
	node, err := kith.Start(ctx, kith.Config{Observer: true, Join: os.Getenv("KITH_JOIN"), Zone: os.Getenv("KITH_ZONE")})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: ":2034"})
	if err != nil {
		return err
	}
	defer api.Close()

	return workload{
		set: func(ctx context.Context, key string) error {
			_, err := node.KV().Set(ctx, key, nil)
			return err
		},
		acquire: func(ctx context.Context) (held, error) { return node.Lock("work").Acquire(ctx) },
	}.run(ctx)
}

func runClient(ctx context.Context, url string) error {
	c, err := client.New(url, os.Getenv("TOKEN"))
	if err != nil {
		return err
	}
	defer c.Close()

	var session *client.Session
	return workload{
		set: func(ctx context.Context, key string) error {
			_, err := c.Set(ctx, key, nil, client.WriteOptions{})
			return err
		},
		acquire: func(ctx context.Context) (_ held, err error) {
			if session == nil || session.Context().Err() != nil {
				if session, err = c.Session(ctx, client.SessionOptions{}); err != nil {
					return nil, err
				}
			}
			return session.Lock(ctx, "work", client.LockOptions{})
		},
	}.run(ctx)
}

func (w workload) run(ctx context.Context) (err error) {
	w.name = os.Args[1] + "-" + rand.Text()[:6]
	log.Print("this is ", w.name)
	if w.reports, err = net.Dial("udp", recorder); err != nil {
		return err
	}
	defer w.reports.Close()

	var wg sync.WaitGroup
	wg.Go(func() { w.write(ctx) })
	wg.Go(func() { w.hold(ctx) })
	wg.Wait()
	return nil
}

// report sends a datagram. All pods have the clock of the test.
func (w workload) report(kind string, number uint64, at time.Time) {
	fmt.Fprintln(w.reports, w.name, kind, number, at.UnixNano())
}

func (w workload) write(ctx context.Context) {
	for n := uint64(0); ctx.Err() == nil; n++ {
		writing, cancel := context.WithTimeout(ctx, writeTimeout)
		err := w.set(writing, fmt.Sprint("writes/", w.name, "/", n))
		cancel()

		if err == nil {
			w.report("wrote", n, time.Now())
		} else {
			w.report("failed", n, time.Now())
			log.Print(err)
		}
		time.Sleep(writePause)
	}
}

func (w workload) hold(ctx context.Context) {
	for ctx.Err() == nil {
		lock, err := w.acquire(ctx)
		if err != nil {
			log.Print(err)
			time.Sleep(time.Second)
			continue
		}

		// The time comes before the check: the lock was certainly held then.
		began := time.Now()
		for now := began; now.Sub(began) < holdTime && lock.Context().Err() == nil && ctx.Err() == nil; now = time.Now() {
			w.report("holds", lock.Token(), now)
			time.Sleep(holdReport)
		}

		releasing, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		lock.Release(releasing) // it also ends with its session
		cancel()
	}
}
