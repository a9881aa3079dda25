package link_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

// exhaustibleHost is a host whose dials can fail for lack of descriptors.
type exhaustibleHost struct {
	*memnet.Host
	exhausted atomic.Bool
}

func (h *exhaustibleHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	if h.exhausted.Load() {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("socket", syscall.EMFILE)}
	}
	return h.Host.Dial(ctx, address)
}

// sentinelPair is a link alpha that dials sentinels to a link bravo.
type sentinelPair struct {
	t            *testing.T
	network      *memnet.Network
	host         *exhaustibleHost // of bravo
	alpha, bravo *link.Link
}

func newSentinelPair(t *testing.T, key clusterkey.Key) *sentinelPair {
	p := &sentinelPair{t: t, network: memnet.New(1)}
	p.host = &exhaustibleHost{Host: p.network.Host(bravoAddr)}
	p.alpha = listen(t, p.network, alphaAddr, "alpha", key)

	var err error
	p.bravo, err = link.Listen(t.Context(), link.Config{
		Network: p.host, Bind: ":8000", Advertise: bravoAddr, Cluster: "test", Name: "bravo", Key: key,
		OnPacket: func([]byte, netip.AddrPort, time.Time) {},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		p.alpha.Close()
		p.bravo.Close()
		p.network.Close()
	})
	return p
}

// open returns the verdict on a new sentinel, and a channel with the result of KeepSentinel.
func (p *sentinelPair) open() (link.Verdict, <-chan error) {
	conn, _, err := p.alpha.Dial(p.t.Context(), link.Call{Addr: p.bravo.Addr().String(), Purpose: link.Sentinel})
	if err != nil {
		p.t.Fatal(err)
	}

	verdict, ended := make(chan link.Verdict, 1), make(chan error, 1)
	go func() {
		defer close(verdict)
		ended <- link.KeepSentinel(p.t.Context(), conn, func(v link.Verdict) { verdict <- v })
	}()
	return <-verdict, ended
}

// exhaust lets bravo run out of descriptors once.
func (p *sentinelPair) exhaust() {
	p.host.exhausted.Store(true)
	defer p.host.exhausted.Store(false)
	p.bravo.Dial(p.t.Context(), link.Call{Addr: p.alpha.Addr().String(), Purpose: link.Probe})
}

// Only the death of the listener, or Close, ends a sentinel without an error (S12).
func TestSentinelEnds(t *testing.T) {
	for _, tc := range []struct {
		name  string
		proxy bool
		end   func(p *sentinelPair)
		fin   bool
	}{
		{name: "kill", end: func(p *sentinelPair) { p.host.Kill() }, fin: true},
		{name: "close", end: func(p *sentinelPair) { p.bravo.Close() }, fin: true},
		{name: "reset", end: func(p *sentinelPair) { p.host.ResetConnections() }},
		{name: "no descriptors", end: (*sentinelPair).exhaust},
		{name: "the dialler closes", end: func(p *sentinelPair) { p.alpha.Close() }},
		{name: "dead proxy", proxy: true, end: func(p *sentinelPair) { p.network.KillProxy(p.bravo.Addr()) }},
	} {
		for _, key := range []clusterkey.Key{{}, clusterkey.New()} {
			t.Run(fmt.Sprint(tc.name, "/tls=", !key.IsZero()), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newSentinelPair(t, key)
					if tc.proxy {
						p.network.Proxy(p.bravo.Addr())
					}

					verdict, ended := p.open()
					if verdict.IsDirect() == tc.proxy || p.bravo.VerdictFor("alpha") != verdict {
						t.Errorf("the dialler has the verdict %q, the listener %q", verdict, p.bravo.VerdictFor("alpha"))
					}

					before := p.network.Stats().StreamBytesSent
					time.Sleep(24 * time.Hour)
					if sent := p.network.Stats().StreamBytesSent - before; !tc.proxy && (sent > 0 || len(ended) > 0) {
						t.Fatalf("an idle sentinel has carried %d bytes, or has ended", sent)
					}

					tc.end(p)
					if err := <-ended; (err == nil) != tc.fin {
						t.Errorf("it has ended with %v", err)
					}
				})
			})
		}
	}
}

func TestSentinelsReturnAfterShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSentinelPair(t, clusterkey.Key{})
		p.exhaust()
		if verdict, ended := p.open(); verdict != 0 || <-ended == nil {
			t.Errorf("without descriptors, the verdict is %q", verdict)
		}

		time.Sleep(time.Minute)
		verdict, ended := p.open()
		if synctest.Wait(); !verdict.IsDirect() || len(ended) > 0 {
			t.Errorf("a minute later, the verdict is %q", verdict)
		}
	})
}
