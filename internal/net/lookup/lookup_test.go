package lookup_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/lookup"
)

func TestResolver(t *testing.T) {
	const slow, silent, first, second = 5 * time.Second, time.Hour, "10.0.0.1", "10.0.0.2"

	// attempt is a call with a limit of one second, after a pause. "" stands for an error.
	type attempt struct {
		pause, delay time.Duration
		record, want string
	}
	givenUp := attempt{0, slow, first, ""}

	for name, attempts := range map[string][]attempt{
		"a retry gets the answer":    {givenUp, {slow, slow, first, first}},
		"the answer follows DNS":     {givenUp, {slow, slow, second, first}, {slow, slow, second, second}},
		"a prompt answer wins":       {givenUp, {slow, 0, second, second}, {0, silent, second, ""}},
		"a prompt failure wins":      {givenUp, {slow, 0, "", ""}},
		"a slow failure removes it":  {givenUp, {slow, slow, "", first}, {slow, slow, "", ""}},
		"the answer expires":         {givenUp, {2 * time.Minute, slow, first, ""}},
		"a lost query delays no one": {{0, silent, first, ""}, {0, 0, second, second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var current atomic.Pointer[attempt]
			r := lookup.Resolver{Lookup: func(ctx context.Context, _ string) ([]netip.Addr, error) {
				if a := current.Load(); wakeup.Sleep(ctx, a.delay) && a.record != "" {
					return []netip.Addr{netip.MustParseAddr(a.record)}, nil
				}
				return nil, errors.New("no answer")
			}}
			defer r.Close()

			for i, a := range attempts {
				time.Sleep(a.pause)
				current.Store(&a)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				ips, err := r.Resolve(ctx, "alpha")
				cancel()

				if (err != nil) != (a.want == "") || err == nil && ips[0].String() != a.want {
					t.Errorf("%s, attempt %d: got %v and %v, want %q", name, i, ips, err, a.want)
				}
			}
		})
	}
}

func TestRetriedDialTriesEachAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := lookup.Resolver{Lookup: func(ctx context.Context, _ string) ([]netip.Addr, error) {
			wakeup.Sleep(ctx, 5*time.Second)
			return []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")}, ctx.Err()
		}}
		defer r.Close()

		dial := func(ctx context.Context, address string) (net.Conn, error) {
			if address == "10.0.0.2:7000" {
				conn, _ := net.Pipe()
				return conn, nil
			}
			<-ctx.Done()
			return nil, &net.DNSError{IsTimeout: true}
		}

		for _, connects := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := r.Dial(ctx, "alpha:7000", dial); (err == nil) != connects {
				t.Errorf("want a connection: %v; the error is %v", connects, err)
			}
			cancel()
			time.Sleep(6 * time.Second)
		}
	})
}

func TestDialTimeoutExcludesLookup(t *testing.T) {
	d := &net.Dialer{Timeout: time.Nanosecond, Resolver: &net.Resolver{
		PreferGo: true,
		Dial:     func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no name server") },
	}}

	_, err := lookup.Dial(t.Context(), d, "tcp", "alpha.test.:7000")
	if failure, ok := errors.AsType[*net.DNSError](err); !ok || failure.IsTimeout {
		t.Errorf("want the result of the lookup, got %v", err)
	}
}
