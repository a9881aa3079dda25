package link

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// outcomeOfDial is how a dial ends, and when.
type outcomeOfDial struct {
	after time.Duration
	err   error
}

var (
	dialRefused = outcomeOfDial{time.Millisecond, errors.New("refused")}
	dialSilent  = outcomeOfDial{handshakeTimeout, errSlowHandshake}
)

// runPeerConn runs a PeerConn for a minute, or until it has a connection. It returns the address of
// that connection, "name" for the name, and the times of the dials by name and of the end.
func runPeerConn(t *testing.T, byAddr, byName outcomeOfDial) (reached string, times []time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	var mu sync.Mutex
	var opened []net.Conn
	began := time.Now()
	dial := func(ctx context.Context, addr string) (net.Conn, Identity, error) {
		outcome := byAddr
		if addr == "" {
			outcome, addr = byName, "name"
			mu.Lock()
			times = append(times, time.Since(began))
			mu.Unlock()
		}

		select {
		case <-time.After(outcome.after):
		case <-ctx.Done(): // a dial may still succeed
		}
		if outcome.err != nil {
			return nil, Identity{}, outcome.err
		}

		here, there := net.Pipe()
		mu.Lock()
		defer mu.Unlock()
		opened = append(opened, there)
		return here, Identity{Name: addr}, nil
	}
	serve := func(_ context.Context, _ net.Conn, other Identity) error {
		reached = other.Name
		cancel()
		return nil
	}
	NewPeerConn(PeerConfig{Dial: dial, LastAddr: func() string { return "last" }}).Run(ctx, PeerUser{Serve: serve})

	for _, conn := range opened {
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("a connection was not closed: %v", err)
		}
	}
	return reached, append(times, time.Since(began))
}

func TestPeerConnTakesTheFirstAnswer(t *testing.T) {
	quick, slow := outcomeOfDial{after: time.Millisecond}, outcomeOfDial{after: 4 * time.Second}
	for name, tc := range map[string]struct {
		byAddr, byName outcomeOfDial
		want           string
		after          time.Duration
	}{
		"the peer has stayed":    {quick, quick, "last", quick.after},
		"the address refuses":    {dialRefused, quick, "name", dialRefused.after + quick.after},
		"the address is silent":  {dialSilent, quick, "name", addrHeadStart + quick.after},
		"the name is outdated":   {slow, dialSilent, "last", slow.after},
		"the link is slow":       {slow, slow, "last", slow.after},
		"slow, and it has moved": {dialSilent, slow, "name", addrHeadStart + slow.after},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				reached, times := runPeerConn(t, tc.byAddr, tc.byName)
				if took := times[len(times)-1]; reached != tc.want || took != tc.after {
					t.Errorf("reached %q after %v, want %q after %v", reached, took, tc.want, tc.after)
				}
			})
		})
	}
}

// The name is dialled more often than an empty node listens, however earlier dials end (S1).
func TestPeerConnKeepsDiallingTheName(t *testing.T) {
	failures := map[string]outcomeOfDial{
		"refused":      dialRefused,
		"silent":       dialSilent,
		"refused late": {redialInterval * 9 / 10, dialRefused.err},
	}
	for addrFails, byAddr := range failures {
		for nameFails, byName := range failures {
			t.Run(addrFails+", "+nameFails, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					_, times := runPeerConn(t, byAddr, byName)

					var before time.Duration
					for _, at := range times {
						if at-before > redialInterval+addrHeadStart {
							t.Errorf("no dial between %v and %v", before, at)
						}
						before = at
					}
					if len(times) > 2*int(time.Minute/redialInterval) {
						t.Errorf("%d dials in a minute", len(times))
					}
				})
			})
		}
	}
}
