package kithtest_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
)

func TestFaultsOfDNS(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{HostNames: true}, func(t *testing.T, c *kithtest.Cluster) {
		lookUp := func(on string) ([]netip.Addr, *net.DNSError) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			addrs, err := c.Network().Host(c.Addr(on)).Resolve(ctx, "charlie")
			failure, _ := errors.AsType[*net.DNSError](err)
			return addrs, failure
		}
		c.AwaitAlive()

		c.SilenceDNS("alpha")
		c.FailDNS("bravo")
		if _, err := lookUp("alpha"); err == nil || !err.IsTimeout {
			t.Errorf("silent DNS: %v", err)
		}
		if _, err := lookUp("bravo"); err == nil || err.IsTimeout || err.IsNotFound {
			t.Errorf("failing DNS: %v", err)
		}

		old := c.Addr("charlie")
		c.FreezeDNS()
		c.Kill("charlie")
		c.Move("charlie")
		c.Restart("charlie")
		for _, on := range kithtest.Names(3) {
			if got, err := lookUp(on); !slices.Equal(got, []netip.Addr{old}) {
				t.Errorf("frozen DNS on %s: %v, %v; want %v", on, got, err, old)
			}
		}

		c.Heal()
		if got, err := lookUp("alpha"); !slices.Equal(got, []netip.Addr{c.Addr("charlie")}) || got[0] == old {
			t.Errorf("after Heal: %v, %v; charlie was at %v", got, err, old)
		}
		c.AwaitAlive()
		c.Await("messages reach charlie", func() bool {
			_, err := c.Node("alpha").Request(t.Context(), "charlie", "kith.ping", nil)
			return err == nil
		})
	})
}

func TestResetConnections(t *testing.T) {
	kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		listener, err := c.Network().Host(c.Addr("bravo")).Listen(t.Context(), ":80")
		if err != nil {
			t.Fatal(err)
		}
		near, err := c.Network().Host(c.Addr("alpha")).Dial(t.Context(), "bravo:80")
		if err != nil {
			t.Fatal(err)
		}
		far, _ := listener.Accept()

		c.ResetConnections("bravo")
		for _, conn := range []net.Conn{near, far} {
			if _, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("read at %v: %v", conn.LocalAddr(), err)
			}
		}
		if err := c.Node("bravo").Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}
