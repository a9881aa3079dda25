package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/transport"
)

// startAlone returns a cluster of one that ignores this machine's peers files. A program calls
// kith.Start with its own configuration.
func startAlone(ctx context.Context) *kith.Node {
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "missing.json"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// A node handles a subject, and any node sends requests to it by name.
func Example() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	err := node.Handle("greet", func(_ context.Context, m transport.Message) (transport.Message, error) {
		return transport.Message{Body: fmt.Appendf(nil, "hello, %s", m.Body)}, nil
	})
	if err != nil {
		log.Fatal(err)
	}

	reply, err := node.Request(ctx, node.Name(), "greet", []byte("world"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", reply.Body)
	// Output: hello, world
}

// Call chooses a node that handles the subject. A code lets the caller recognize an error.
func ExampleCoded() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	err := node.Handle("order", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{}, transport.Coded("sold-out", errors.New("no tickets are left"))
	})
	if err != nil {
		log.Fatal(err)
	}

	_, err = node.Call(ctx, "order", nil)
	fmt.Printf("code %s, outcome %s\n", transport.CodeOf(err), kith.OutcomeOf(err))
	// Output: code sold-out, outcome done
}

// A subscription receives what any node publishes under its prefix.
func ExampleSubscription() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	sub, err := node.Subscribe("cache/", transport.Prefix())
	if err != nil {
		log.Fatal(err)
	}
	defer sub.Close()
	if err := sub.Ready(ctx); err != nil {
		log.Fatal(err)
	}

	if _, err := node.Publish(ctx, "cache/users", []byte("alice")); err != nil {
		log.Fatal(err)
	}

	for m, err := range sub.All(ctx) {
		if _, lagged := errors.AsType[*transport.LagError](err); lagged {
			continue // publications are missing, and the subscription goes on
		}
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %s\n", m.Subject, m.Body)
		break
	}
	// Output: cache/users: alice
}

// A stream carries any number of bytes in both directions.
func ExampleStream() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	err := node.HandleStream("count", func(_ context.Context, s *transport.Stream) error {
		n, err := io.Copy(io.Discard, s)
		if err == nil {
			_, err = fmt.Fprintf(s, "%d bytes", n)
		}
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	stream, err := node.OpenStream(ctx, node.Name(), "count")
	if err != nil {
		log.Fatal(err)
	}
	defer stream.Close()

	if _, err := stream.Write(make([]byte, 1<<20)); err != nil {
		log.Fatal(err)
	}
	if err := stream.CloseWrite(); err != nil {
		log.Fatal(err)
	}

	answer, err := io.ReadAll(stream)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", answer)
	// Output: 1048576 bytes
}
