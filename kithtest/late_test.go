package kithtest_test

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
)

// takes fails the test unless call succeeds after exactly so long.
func takes(t *testing.T, what string, want time.Duration, call func() error) {
	t.Helper()
	start := time.Now()
	if err := call(); err != nil || time.Since(start) != want {
		t.Fatalf("%s: error %v after %v, want success after %v", what, err, time.Since(start), want)
	}
}

func TestSchedulingDelayOfSockets(t *testing.T) {
	const delay, link = time.Second, time.Millisecond
	kithtest.Virtual(t, 2, kithtest.Options{Conditions: memnet.Conditions{Delay: link}}, func(t *testing.T, c *kithtest.Cluster) {
		alpha, bravo := c.Network().Host(c.Addr("alpha")), c.Network().Host(c.Addr("bravo"))
		c.SetSchedulingDelay("alpha", delay)

		const atAlpha, atBravo = "10.0.0.1:80", "10.0.0.2:80"
		var near, far net.Conn
		listener, _ := bravo.Listen(t.Context(), atBravo)
		takes(t, "dial", 2*link+delay, func() (err error) { near, err = alpha.Dial(t.Context(), atBravo); return })
		takes(t, "punctual accept", 0, func() (err error) { far, err = listener.Accept(); return })

		listener, _ = alpha.Listen(t.Context(), atAlpha)
		go bravo.Dial(t.Context(), atAlpha)
		takes(t, "accept", link+delay, func() error { _, err := listener.Accept(); return err })

		in, _ := alpha.ListenPacket(t.Context(), atAlpha)
		out, _ := bravo.ListenPacket(t.Context(), atBravo)
		out.WriteTo([]byte{0}, in.LocalAddr())
		takes(t, "packet", link+delay, func() error { _, _, err := in.ReadFrom(nil); return err })

		send := func() { far.Write([]byte{0}) }
		read := func() error { _, err := near.Read(make([]byte, 1)); return err }
		send()
		time.AfterFunc(delay/2, send)
		takes(t, "read", link+delay, read)
		takes(t, "read of what has arrived meanwhile", 0, read)

		send()
		near.SetReadDeadline(time.Now().Add(delay / 2))
		takes(t, "read that was woken before its deadline", link+delay, read)

		deadline := time.Now().Add(delay / 2)
		near.SetReadDeadline(deadline)
		if err := read(); !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(deadline) {
			t.Errorf("%v after the deadline: %v", time.Since(deadline), err)
		}

		near.SetReadDeadline(time.Time{})
		send()
		time.AfterFunc(delay/2, c.Heal)
		takes(t, "read until Heal", delay/2, read)
	})
}

func TestSchedulingDelayOutlastsMachine(t *testing.T) {
	const delay = time.Second
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.SetSchedulingDelay("alpha", delay)
		c.Kill("alpha")
		c.Wipe("alpha")
		c.Restart("alpha")

		files := c.Disk("alpha").Mount()
		sync := func() error { return files.SyncDir("/mine") }
		takes(t, "mkdir", 0, func() error { return files.MkdirAll("/mine") })
		takes(t, "fsync", delay, sync)

		time.AfterFunc(delay/2, func() { c.SetSchedulingDelay("alpha", 0) })
		takes(t, "fsync until the delay ends", delay/2, sync)
		takes(t, "punctual fsync", 0, sync)
	})
}

func TestSchedulingDelayOfMessages(t *testing.T) {
	const delay, link = 100 * time.Millisecond, time.Millisecond
	kithtest.Virtual(t, 2, kithtest.Options{Conditions: memnet.Conditions{Delay: link}}, func(t *testing.T, c *kithtest.Cluster) {
		echo := func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil }
		if err := c.Node("bravo").Handle("echo", echo); err != nil {
			t.Fatal(err)
		}
		request := func() error { _, err := c.Node("alpha").Request(t.Context(), "bravo", "echo", nil); return err }
		c.Await("a reply", func() bool { return request() == nil })
		time.Sleep(time.Second) // for the messages with which connections begin

		c.SetSchedulingDelay("bravo", delay)
		takes(t, "request to a late node", 2*link+delay, request)
		c.SetSchedulingDelay("alpha", delay)
		takes(t, "request between late nodes", 2*(link+delay), request)
		c.Heal()
		takes(t, "request after Heal", 2*link, request)
	})
}
