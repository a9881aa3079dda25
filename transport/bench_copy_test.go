package transport_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// BenchmarkBodies measures the calls that copy their body, over TCP on loopback.
func BenchmarkBodies(b *testing.B) {
	const inFlight = 4 // fits into the backlog of publications

	var both []*transport.Messenger
	var list []transport.Address
	for _, name := range []string{"alpha", "bravo"} {
		engine := zmtp.New(zmtp.Config{Endpoint: "tcp://127.0.0.1:*"})
		m, err := transport.New(transport.Config{Name: name, Engine: engine})
		if err != nil {
			b.Fatal(err)
		}
		defer m.Close()
		both, list = append(both, m), append(list, transport.Address{Name: name, Endpoint: engine.Endpoint()})
	}
	alpha, bravo, ctx := both[0], both[1], b.Context()
	alpha.SetPeers(list)
	bravo.SetPeers(list)

	places := make(chan struct{}, inFlight)
	bravo.Handle("take", func(context.Context, transport.Message) (transport.Message, error) {
		<-places
		return transport.Message{}, nil
	})
	sub, err := bravo.Subscribe("take")
	if err != nil || bravo.Peer("alpha").Await(ctx) != nil || sub.Ready(ctx) != nil {
		b.Fatal("no subscription:", err)
	}
	go func() {
		for _, err := range sub.All(ctx) {
			if err == nil {
				<-places
			}
		}
	}()

	measure := func(name string, call func(body []byte) error) {
		for _, size := range []int{128, 64 << 10, 1 << 20} {
			b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
				body := make([]byte, size)
				for b.Loop() {
					places <- struct{}{}
					if err := call(body); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
	measure("Send", func(body []byte) error { return alpha.Send(ctx, "bravo", "take", body) })
	measure("Request", func(body []byte) error {
		_, err := alpha.Request(ctx, "bravo", "take", body)
		return err
	})
	measure("Publish", func(body []byte) error {
		_, err := alpha.Publish(ctx, "take", body)
		return err
	})
}
