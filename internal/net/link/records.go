package link

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// resolveTimeout limits the wait for DNS. The system asks its second name server after 5 s.
	resolveTimeout = 6 * time.Second
	// maxProbedRecords bounds the addresses of one name that ProbeAll dials.
	maxProbedRecords = 32
)

// Records returns IP:PORT for each address that the host of HOST:PORT resolves to, in random order.
// It blocks for six seconds at most.
func Records(ctx context.Context, network Network, address string) ([]string, error) {
	return RecordsWithin(ctx, network, address, resolveTimeout)
}

// RecordsWithin is [Records] with another limit.
func RecordsWithin(ctx context.Context, network Network, address string, limit time.Duration) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ips, err := network.Resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}

	var records []string
	for _, i := range rand.Perm(len(ips)) {
		records = append(records, net.JoinHostPort(ips[i].Unmap().String(), port))
	}
	return records, nil
}

// ProbeAll probes the addresses concurrently, each record of a host name separately and once, and
// returns the nodes that answer, by name. It leaves out the records in skip, which are IP:PORT. It
// blocks until all have answered or failed, or ctx ends.
func (l *Link) ProbeAll(ctx context.Context, addresses []string, skip ...string) map[string]Identity {
	var mu sync.Mutex // guards found
	found := make(map[string]Identity)

	l.eachRecord(ctx, addresses, func(record string) {
		if slices.Contains(skip, record) {
			return
		}
		if _, id, err := l.Dial(ctx, Call{Addr: record, Purpose: Probe}); err == nil {
			l.tryAnnounced(ctx, record, id)

			mu.Lock()
			defer mu.Unlock()
			found[id.Name] = id
		}
	})
	return found
}

// Survey adds the members of this node's cluster that answer at the addresses to the [AddressBook].
// Other nodes learn nothing about this node. It blocks until all have answered or failed, or ctx
// ends.
func (l *Link) Survey(ctx context.Context, addresses []string) {
	l.eachRecord(ctx, addresses, func(record string) { l.tryAnnounced(ctx, record, l.identify(ctx, record)) })
}

// tryAnnounced probes the address that a member announces, if the member has answered at a
// different address. The address that answered may be a load balancer, which leads to a different
// member the next time. So the announced address replaces it in the [AddressBook], if the member
// answers there.
func (l *Link) tryAnnounced(ctx context.Context, record string, other Identity) {
	if !l.isMember(other) || !other.Addr.IsValid() || other.Addr.String() == record {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, nameHeadStart)
	defer cancel()
	l.identify(ctx, other.Addr.String())
}

// eachRecord calls fn concurrently, once for each record of the addresses, and waits for the calls.
func (l *Link) eachRecord(ctx context.Context, addresses []string, fn func(record string)) {
	var wg sync.WaitGroup
	defer wg.Wait()

	var begun sync.Map // of records
	for _, address := range addresses {
		wg.Go(func() {
			records, _ := Records(ctx, l.cfg.Network, address)
			for _, record := range records[:min(len(records), maxProbedRecords)] {
				if _, repeated := begun.LoadOrStore(record, true); !repeated {
					wg.Go(func() { fn(record) })
				}
			}
		})
	}
}
