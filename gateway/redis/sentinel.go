package redis

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// sentinelInterval is the time between two questions to a Sentinel.
const sentinelInterval = time.Second

var (
	errUnknownMaster = errors.New("no Sentinel knows the master_name of the URL")
	errNoAnswer      = errors.New("no Sentinel has answered yet")
)

// answer is the latest result of asking a Sentinel.
type answer struct {
	master    string   // the master's address
	epoch     uint64   // rises with each failover; 0 if the user may not ask for it
	sentinels []string // the addresses of the others
	err       error
}

// chooseMaster returns the master of the latest failover. In a tie it prefers the server that more
// Sentinels name, and then the current master. Without a valid answer the current master stays.
func chooseMaster(answers []answer, current string) string {
	var latest uint64
	for _, a := range answers {
		if a.err == nil {
			latest = max(latest, a.epoch)
		}
	}

	votes, best := make(map[string]int), current
	for _, a := range answers {
		if a.err == nil && a.epoch == latest {
			votes[a.master]++
		}
	}
	for _, master := range slices.Sorted(maps.Keys(votes)) {
		if votes[master] > votes[best] {
			best = master
		}
	}
	return best
}

// master is a server for as long as the Sentinels name it.
type master struct {
	address string
	ctx     context.Context // ends when another server replaces it
	end     context.CancelFunc
}

// sentinels follows the master. It asks each Sentinel independently, so a silent Sentinel delays
// nothing. The failover client of go-redis is not used, because it depends on one Sentinel at a
// time, and stays with that Sentinel even if it is silent.
type sentinels struct {
	target *target

	found chan struct{} // closed when there is a master
	tried chan struct{} // closed when each Sentinel of the URL has answered or failed

	mu      sync.Mutex
	answers map[string]answer // by address; each has a goroutine in watch
	master  master
}

func newSentinels(t *target) *sentinels {
	return &sentinels{
		target:  t,
		found:   make(chan struct{}),
		tried:   make(chan struct{}),
		answers: make(map[string]answer),
	}
}

// follow starts to poll the Sentinels in the URL, and the Sentinels that they know. stop ends the
// polling, and waits for it to end.
func (s *sentinels) follow(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	s.watchNew(ctx, &running, s.target.sentinel.SentinelAddrs)

	return func() {
		cancel()
		running.Wait()
	}
}

// watchNew starts to watch the addresses that are not watched yet.
func (s *sentinels) watchNew(ctx context.Context, running *sync.WaitGroup, addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, address := range addresses {
		if _, known := s.answers[address]; !known {
			s.answers[address] = answer{err: errNoAnswer}
			running.Go(func() { s.watch(ctx, running, address) })
		}
	}
}

// watch asks one Sentinel until ctx ends, or until that Sentinel is gone.
func (s *sentinels) watch(ctx context.Context, running *sync.WaitGroup, address string) {
	client := s.target.newSentinelClient(address)
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })() // interrupts a read

	for {
		a := ask(ctx, client, s.target.sentinel.MasterName)
		if ctx.Err() != nil || !s.record(address, a) {
			return
		}
		s.watchNew(ctx, running, a.sentinels)

		if !wakeup.Sleep(ctx, sentinelInterval) {
			return
		}
	}
}

// ask queries one Sentinel. The user needs only the right to get the master's address. ask reads
// the epoch first, so that a failover in between cannot pair a new epoch with the former address.
func ask(ctx context.Context, client *goredis.SentinelClient, name string) (a answer) {
	state, err := client.Master(ctx, name).Result()
	if _, refused := errors.AsType[goredis.Error](err); err != nil && !refused {
		return answer{err: err}
	}
	a.epoch, _ = strconv.ParseUint(state["config-epoch"], 10, 64)

	address, err := client.GetMasterAddrByName(ctx, name).Result()
	switch {
	case errors.Is(err, goredis.Nil), err == nil && len(address) != 2:
		return answer{err: errUnknownMaster}
	case err != nil:
		return answer{err: err}
	}
	a.master = net.JoinHostPort(address[0], address[1])

	for _, other := range client.Sentinels(ctx, name).Val() {
		if other["ip"] != "" && other["port"] != "" {
			a.sentinels = append(a.sentinels, net.JoinHostPort(other["ip"], other["port"]))
		}
	}
	return a
}

// record applies an answer, and reports whether to ask that Sentinel again.
func (s *sentinels) record(address string, a answer) (again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.answers[address] = a
	answers, inURL := slices.Collect(maps.Values(s.answers)), s.target.sentinel.SentinelAddrs

	if next := chooseMaster(answers, s.master.address); next != s.master.address {
		if s.master.address == "" {
			close(s.found)
		} else {
			s.master.end()
		}
		ctx, end := context.WithCancel(context.Background())
		s.master = master{next, ctx, end}
	}

	select {
	case <-s.tried:
	default:
		if !slices.ContainsFunc(inURL, func(address string) bool { return s.answers[address].err == errNoAnswer }) {
			close(s.tried)
		}
	}

	if a.err != nil && !slices.Contains(inURL, address) && isForgotten(answers, address) {
		delete(s.answers, address)
		return false
	}
	return true
}

// isForgotten reports whether some Sentinels answer, and none of them knows the one at address.
func isForgotten(answers []answer, address string) bool {
	return slices.ContainsFunc(answers, func(a answer) bool { return a.err == nil }) &&
		!slices.ContainsFunc(answers, func(a answer) bool { return slices.Contains(a.sentinels, address) })
}

// state returns the master, whose address is "" if none was ever named. err says why no Sentinel
// names one now.
func (s *sentinels) state() (m master, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var failures []error
	for _, address := range slices.Sorted(maps.Keys(s.answers)) {
		err := s.answers[address].err
		if err == nil {
			return s.master, nil
		}
		if !slices.ContainsFunc(failures, func(e error) bool { return e.Error() == err.Error() }) {
			failures = append(failures, err)
		}
	}
	return s.master, errors.Join(failures...)
}

// problem returns why a failover would not be noticed, "" if it would be.
func (s *sentinels) problem() string {
	m, err := s.state()
	if err == nil || m.address == "" { // without a master, the dial reports the error
		return ""
	}
	return "no Sentinel names the master of Redis, so a failover would not be followed: " + s.target.explain(err)
}

// dial connects to the master. The connection is closed when another server becomes the master.
func (s *sentinels) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	select {
	case <-s.found:
	case <-s.tried:
	case <-ctx.Done():
	}
	m, err := s.state()
	if m.address == "" {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()

	conn, err := s.target.dial(ctx, network, m.address)
	if err != nil {
		return nil, err
	}
	return closeAtEnd(m.ctx, conn), nil
}
