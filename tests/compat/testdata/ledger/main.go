// Command ledger is a service with an empty Config, a leader, a journal on shards, and live events.
// Each process numbers its writes, and prints what the cluster has acknowledged. SIGUSR1 ends its
// writes. With arguments, it is a browser that follows the events at these addresses instead.
//
//	ledger
//	ledger ADDRESS...
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

const pause = 200 * time.Millisecond

// write is an event of the journal, whose state has the number of each writer's last write.
type write struct {
	Writer string
	Number int
}

func (w write) String() string { return fmt.Sprint(w.Writer, "/", w.Number) }

func record(last *map[string]int, w write) (previous int) {
	previous, (*last)[w.Writer] = (*last)[w.Writer], w.Number
	return previous
}

func main() {
	if len(os.Args) > 1 {
		browse(os.Args[1:])
	}
	if err := replica.Run(context.Background(), replica.Config{}, run); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica) error {
	node := r.Node()
	r.Go(func(ctx context.Context) error { return lead(ctx, r) })

	set := node.Shards("ledger", 4)
	r.Go(func(ctx context.Context) error {
		return set.Run(ctx, func(ctx context.Context, s *shard.Shard) error {
			machine, err := shard.OpenMachine(ctx, s, record)
			if err != nil {
				return err
			}
			return machine.Serve(nil)
		})
	})

	hub, err := live.New(node, "ledger")
	if err != nil {
		return err
	}
	r.Serve(&http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hub.Serve(w, r, live.Stream{CheckBegan: time.Now(), Topics: []string{"writes"}})
	})})

	working, stop := signal.NotifyContext(ctx, syscall.SIGUSR1)
	defer stop()
	r.Go(func(ctx context.Context) error {
		w := write{Writer: fmt.Sprint(node.Name(), "-", time.Now().UnixMilli()), Number: 1}
		for ; working.Err() == nil; time.Sleep(pause) {
			if err := store(ctx, hub, set, w); err != nil {
				log.Printf("%s is repeated: %v", w, err)
				continue
			}
			fmt.Println("wrote", w)
			w.Number++
		}
		fmt.Println("idle")
		<-ctx.Done()
		return nil
	})
	return r.Wait()
}

// lead prints the leader's token with times at which it has led.
func lead(ctx context.Context, r *replica.Replica) error {
	return r.Node().Group("leaders").Lead(ctx, 1, func(ctx context.Context) error {
		for now := time.Now(); ctx.Err() == nil; now = time.Now() {
			fmt.Println("led", now.UnixNano(), group.MemberOf(ctx).Token())
			select {
			case <-time.After(pause / 4):
			case <-ctx.Done():
			}
		}
		return nil
	})
}

// store makes a key, a live event and an event of the journal. It is safe to repeat.
func store(ctx context.Context, hub *live.Hub, set *shard.Set, w write) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	key := "writes/" + w.String()
	create := kv.Txn().If(kv.IfAbsent().Of(key)).Then(kv.OpSet(key, nil))
	if _, err := hub.Commit(ctx, create, live.Event{Topics: []string{"writes"}, Name: "write", Data: w.String()}); err != nil {
		return err
	}

	previous, err := shard.Do[int](ctx, set, w.Writer, w, shard.RequestID(w.String()))
	if err == nil && previous != w.Number-1 {
		fmt.Println("broken: in the journal,", w, "follows", previous)
	}
	return err
}

// browse prints each event's name and data. Like a browser behind a balancer, it resumes at another replica.
func browse(addresses []string) {
	var lastID string
	for i := 0; ; i++ {
		time.Sleep(pause)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+addresses[i%len(addresses)]+":8080", nil)
		request.Header.Set("Last-Event-ID", lastID)

		if response, err := http.DefaultClient.Do(request); err == nil {
			fields := map[string]string{"id": lastID}
			for lines := bufio.NewScanner(response.Body); lines.Scan(); {
				if name, value, ok := strings.Cut(lines.Text(), ":"); ok {
					fields[name] = strings.TrimSpace(value)
				} else if lines.Text() == "" {
					fmt.Println(fields["event"], fields["data"])
					lastID = fields["id"]
					fields = map[string]string{"id": lastID}
				}
			}
			response.Body.Close()
		}
		cancel()
	}
}
