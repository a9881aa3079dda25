package redis

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/transport"
)

const (
	defaultTimeout  = 5 * time.Second
	defaultDatabase = 1

	// maxCalls is how many functions a gateway calls at the same time. Further requests stay in Redis.
	maxCalls = 256
	// drainTime is how long calls may continue after the end of Serve's context, at least.
	drainTime = 5 * time.Second
	// requestTimeout limits commands that do not block.
	requestTimeout = 3 * time.Second
)

var errClosing = errors.New("the gateway is closing")

// Node is what a gateway needs of a node; *kith.Node implements it.
type Node interface {
	// Call calls a function; see kith.Node.Call.
	Call(ctx context.Context, subject string, body []byte, opts ...transport.CallOption) (transport.Message, error)
	// Context ends when the node does.
	Context() context.Context
	// DrainTimeout is how long calls in progress may continue after a stop.
	DrainTimeout() time.Duration
}

// Options configure a gateway. Only URL is required.
type Options struct {
	// URL names the server and the database: redis://USER:PASSWORD@HOST:PORT/DATABASE, rediss:// for TLS, or
	// unix://USER:PASSWORD@/PATH?db=DATABASE. The default database is 1, which the protocol's clients use for
	// development; in production they use 8. Redis must be of version 6.2 or later. Redis Cluster is not
	// supported.
	//
	// With the option master_name, the URL names a Sentinel, and each option addr names another
	// Sentinel: redis://:PASSWORD@HOST1:26379/1?master_name=NAME&addr=HOST2:26379. User and
	// password apply to the Sentinels, and also to the servers unless the options username or
	// password are given.
	//
	// The URL may also have go-redis's options. The gateway's promises depend on the protocol, the
	// retries, and the time-outs of dials, reads and writes. So it ignores options that set these,
	// and New logs a warning.
	URL string
	// TLS configures the connections of a rediss:// URL, for example with a client certificate or a
	// private CA. Nil trusts the CAs of the system. New makes a copy.
	TLS *tls.Config
	// Timeout limits each call of a function, without the delay that the request asks for. The default is 5 s.
	Timeout time.Duration
	// Functions, if not empty, are the only functions that clients may call.
	Functions []string
	// Users and Sources, if not empty, are the only values accepted in the fields "user" and "source" of requests.
	Users, Sources []string
	// Logger receives a line when the gateway connects to Redis, when it can no longer use it, and why, and
	// for other problems. Nil discards them. See also [SetClientLogger].
	Logger *slog.Logger
}

// Status describes a gateway at one moment.
type Status struct {
	// Problem is why the gateway cannot serve all requests, "" if it can. It joins [Gateway.Problems].
	Problem string `json:"problem,omitempty"`
	// Running is the number of functions that run. Waiting is the number of replies that wait for a
	// subscriber.
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// Calls counts the requests that were answered, and Failed the requests that were answered with an error.
	Calls  uint64 `json:"calls"`
	Failed uint64 `json:"failed"`
}

// Gateway serves the requests of one Redis database. Its methods may be called concurrently.
type Gateway struct {
	options Options
	target  *target
	log     *slog.Logger
	id      string // names this gateway in Redis
	lease   time.Duration
	scripts scripts
	health  *health
	notices *notices
	replies *outbox

	// Serve sets these three.
	node             Node
	client, blocking *goredis.Client // the second one is for commands that block

	slots         chan struct{}  // holds an element for each call in progress
	running       sync.WaitGroup // the calls in progress
	active        atomic.Int64   // their number
	calls, failed atomic.Uint64
}

// New returns a gateway, which does nothing before Serve. The error is about the URL or TLS,
// and never contains a password.
func New(o Options) (*Gateway, error) {
	target, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	if err := target.setTLS(o.TLS); err != nil {
		return nil, err
	}

	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	log := o.Logger.With("redis", target.name, "database", target.database)
	if len(target.overridden) > 0 {
		log.Warn("options of the Redis URL are overridden: the gateway sets its own protocol and time-outs, and never retries",
			"options", strings.Join(target.overridden, ", "))
	}

	return &Gateway{
		options: o,
		target:  target,
		log:     log,
		id:      rand.Text(),
		lease:   defaultLease,
		scripts: newScripts(),
		health:  newHealth(log, target.explain),
		notices: &notices{log: log},
		replies: newOutbox(),
		slots:   make(chan struct{}, maxCalls),
	}, nil
}

// Serve runs a gateway until ctx ends; see [Gateway.Serve]. It fails at once if the URL is invalid.
func Serve(ctx context.Context, node Node, o Options) error {
	g, err := New(o)
	if err != nil {
		return err
	}
	return g.Serve(ctx, node)
}

// Serve calls functions for the clients of Redis until ctx ends. Then it takes no more requests, gives running
// functions five seconds, or the node's Config.DrainTimeout if that is longer, and their replies another second,
// and returns nil. If the node ends first, it returns the reason.
// While Redis is not available it tries to connect, at least every two seconds. It may be called once.
func (g *Gateway) Serve(ctx context.Context, node Node) error {
	g.node = node
	taking, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(node.Context(), stop)()
	defer g.target.names.Close()

	if s := g.target.sentinels; s != nil {
		defer s.follow(context.WithoutCancel(ctx))() // the last replies need the master, too
	}
	g.client = g.target.newClient(requestTimeout)
	defer g.client.Close()
	g.blocking = g.target.newClient(blockTime + requestTimeout)

	calling, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	var takers, sender sync.WaitGroup
	takers.Go(func() { g.takeRequests(taking, calling) })
	takers.Go(func() { g.forwardRequests(taking) })
	takers.Go(func() { g.inspect(taking) })
	sender.Go(g.sendWaiting)

	<-taking.Done()
	g.blocking.Close() // interrupts the commands that block
	takers.Wait()

	grace := max(drainTime, node.DrainTimeout())
	if grace > drainTime && g.health.problem() == "" {
		_ = g.renew(grace + g.lease) // or other gateways would report its calls as lost
	}
	drained := time.AfterFunc(grace, func() { cancel(errClosing) })
	g.running.Wait()
	drained.Stop()
	g.replies.close()
	sender.Wait()
	if g.health.problem() == "" {
		_ = g.renew(time.Second) // a short lease lets other gateways soon recover late arrivals in this gateway's inbox
	}
	if ctx.Err() == nil {
		return fmt.Errorf("kith: the node has ended: %w", context.Cause(node.Context()))
	}
	return nil
}

// Status returns the state of the gateway. It does not block.
func (g *Gateway) Status() Status {
	return Status{
		Problem: strings.Join(g.Problems(), "; "),
		Running: int(g.active.Load()),
		Waiting: g.replies.len(),
		Calls:   g.calls.Load(),
		Failed:  g.failed.Load(),
	}
}

// Problems returns a sentence for each reason why requests or replies are not served or may be
// lost. Assign it to kith.Config.Problems to have them in the status of the node. Single events,
// such as a lost reply, are listed for five minutes. It does not block.
func (g *Gateway) Problems() []string {
	var problems []string
	if cause := g.health.problem(); cause != "" {
		problems = append(problems, "functions cannot be called through Redis: "+cause)
	}
	if s := g.target.sentinels; s != nil {
		if problem := s.problem(); problem != "" {
			problems = append(problems, problem)
		}
	}
	return append(problems, g.notices.all()...)
}
