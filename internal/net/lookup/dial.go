package lookup

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"
)

// dialDelay is how long one address of a name is dialled before the next one is dialled as well.
const dialDelay = 300 * time.Millisecond

// DialFunc connects to HOST:PORT. It returns when ctx ends, at the latest.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

// Dial is d.DialContext, except that d.Timeout begins after the lookup, which gets [Timeout].
func Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	if network != "tcp" || !Needed(host) {
		return d.DialContext(ctx, network, address)
	}

	looking, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	ips, err := cmp.Or(d.Resolver, net.DefaultResolver).LookupIPAddr(looking, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}

	var addresses []string
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip.String(), port))
	}
	return dialAny(ctx, addresses, func(ctx context.Context, address string) (net.Conn, error) {
		return d.DialContext(ctx, network, address)
	})
}

// dialAny returns the first connection to one of the addresses, or the error of the first address.
func dialAny(ctx context.Context, addresses []string, dial DialFunc) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var dials sync.WaitGroup
	winner, errs := make(chan net.Conn, 1), make([]error, len(addresses))
	for i, address := range addresses {
		ended := make(chan struct{})
		dials.Go(func() {
			defer close(ended)

			conn, err := dial(ctx, address)
			if errs[i] = err; err != nil {
				return
			}
			select {
			case winner <- conn:
				cancel()
			default:
				conn.Close()
			}
		})

		select {
		case <-ended:
		case <-time.After(dialDelay):
		}
		if ctx.Err() != nil {
			break
		}
	}

	if dials.Wait(); len(winner) > 0 {
		return <-winner, nil
	}
	return nil, cmp.Or[error](cmp.Or(errs...), &net.AddrError{Err: "the host has no address"})
}
