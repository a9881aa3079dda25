package main

import (
	"context"
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

func TestRTT(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	api := serveNode(t, c.Node("alpha"))
	wait.NoError(t, func() error {
		_, err := c.Node("alpha").EstimateRTT("bravo", "charlie")
		return err
	})

	cli(t, "rtt", "bravo", "charlie", "--api", api).want(t, exitOK, "bravo to charlie: about ", " ms")
	got := decode[client.RTTEstimate](t, cli(t, "rtt", "bravo", "--json", "--api", api).want(t, exitOK).out)
	if got.From != "alpha" || got.To != "bravo" || got.RTT <= 0 {
		t.Errorf("the estimate is %+v", got)
	}
	cli(t, "rtt", "alpha", "zulu", "--api", api).want(t, exitAbsent, "zulu")
	cli(t, "rtt", "", "bravo", "--api", api).want(t, exitUsage, "empty")

	err := c.Node("alpha").Handle("f", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: []byte("reply")}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if r := cli(t, "call", "f", "x", "--nearest", "--api", api).want(t, exitOK); strings.TrimSpace(r.out) != "reply" {
		t.Errorf("the reply is %q", r.out)
	}

	c.Leave("charlie")
	wait.Until(t, "charlie is gone", func() bool {
		status := c.Sees("alpha", "charlie")
		return status == membership.StatusLeft || status == membership.StatusFailed
	})
	cli(t, "rtt", "bravo", "charlie", "--api", api).want(t, exitFailed, "no network coordinate of charlie")
}
