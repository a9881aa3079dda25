package impatient

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const (
	token = "sesame"
	// lasting is in the names of the sessions, groups and sets that stay for the whole test.
	lasting = "lasting"
)

// machine is what outlasts the restarts of a replica: its addresses, and its clients.
type machine struct {
	*site
	index            int
	apiAddr, webAddr string

	client       *client.Client
	session      *client.Session
	proxied      *client.Session // behind a proxy that hides hang-ups
	http1, http2 *http.Transport
}

// connect opens the machine's clients. They fail over to the API of next.
func (m *machine) connect(next *machine) {
	m.http1 = &http.Transport{DialContext: m.dial}
	m.http2 = &http.Transport{DialContext: m.dial, Protocols: new(http.Protocols)}
	m.http2.Protocols.SetUnencryptedHTTP2(true)

	var options []client.Option
	if m.gateways == nil {
		options = append(options, client.WithTransport(m.http1))
	}
	m.client = must(client.New(m.apiAddr+","+next.apiAddr, token, options...))
	m.t.Cleanup(m.closeIdleConnections)

	m.session = m.openSession("direct", m.client)
	m.proxied = m.openSession("proxied", must(client.New("http://"+m.webAddr+"/proxy", token, client.WithTransport(m.http1))))
}

func (m *machine) openSession(name string, c *client.Client) *client.Session {
	options := client.SessionOptions{ID: fmt.Sprint(lasting, "-", name, m.index), TTL: time.Hour}
	s := must(c.Session(m.t.Context(), options))
	m.t.Cleanup(func() {
		if err := context.Cause(s.Context()); err != nil {
			m.t.Errorf("the session %s has ended, which hides its slots: %v", s.ID(), err)
		}
		s.Close(m.t.Context())
	})
	return s
}

func (m *machine) closeIdleConnections() {
	m.client.Close()
	m.http1.CloseIdleConnections()
	m.http2.CloseIdleConnections()
}

// replica is one run of the program on a machine.
type replica struct {
	*machine
	*kith.Node
	api               *httpapi.Handler
	toLeader, toOwner *forward.Handler
	journals          *shard.Set
	hub               func() *live.Hub

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// run starts the program with a node.
func (m *machine) run(node *kith.Node) {
	ctx, cancel := context.WithCancel(node.Context())
	leaders, owners := node.Group(lasting), node.Shards(lasting+"-owners", shardCount)
	r := &replica{
		machine:  m,
		Node:     node,
		api:      httpapi.New(node, httpapi.Options{Token: token, Logger: newLogger(m.t)}),
		toLeader: forward.Leader(node, leaders),
		toOwner:  forward.Owner(node, owners, func(r *http.Request) string { return r.URL.RawQuery }),
		journals: node.Shards(lasting+"-journals", shardCount),
		hub:      sync.OnceValue(func() *live.Hub { return must(live.New(node, lasting)) }),
		cancel:   cancel,
	}

	check(node.Handle("echo", m.echo))
	check(node.Handle("queued", m.echo, transport.Concurrency(1)))
	check(node.Handle("ordered", m.echo, transport.Concurrency(1), transport.InOrder()))
	check(node.Handle("cached", work, transport.CacheFor(aWhile)))
	check(node.HandleStream("stream", func(_ context.Context, s *transport.Stream) error {
		m.ledger.addEffect([]byte(s.Header()["id"]))
		return errOf(io.Copy(s, s))
	}))

	r.running.Go(func() { m.runShards(ctx, r.journals, m.serveJournal) })
	r.running.Go(func() {
		leaders.Lead(ctx, 1, func(ctx context.Context) error { return r.toLeader.Serve(ctx, m.application()) })
	})
	r.running.Go(func() {
		m.runShards(ctx, owners, func(ctx context.Context, _ *shard.Shard) error { return r.toOwner.Serve(ctx, m.application()) })
	})

	r.serveHTTP(ctx)
	if m.gateways != nil {
		r.serveGateways(ctx)
	}
	m.replicas[m.index].Store(r)
}

func (s *site) runShards(ctx context.Context, set *shard.Set, fn func(context.Context, *shard.Shard) error) {
	set.Run(ctx, func(ctx context.Context, owned *shard.Shard) error {
		s.shardStarts.Add(1)
		context.AfterFunc(ctx, func() { s.shardStops.Add(1) })
		return fn(ctx, owned)
	})
}

// serveHTTP starts the API, and the program's own server.
func (r *replica) serveHTTP(ctx context.Context) {
	mux := http.NewServeMux()
	mux.Handle("/leader/", r.toLeader)
	mux.Handle("/owner/", r.toOwner)
	mux.Handle("/api/", http.StripPrefix("/api", r.api))
	mux.Handle("/detached/", http.StripPrefix("/detached", withoutCancel(mux)))
	mux.Handle("/proxy/", http.StripPrefix("/proxy", http.HandlerFunc(r.proxy)))

	server := &http.Server{
		Handler:   mux,
		Protocols: new(http.Protocols),
		ErrorLog:  slog.NewLogLogger(newLogger(r.t).Handler(), slog.LevelError),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	context.AfterFunc(ctx, func() { server.Close() })

	api, web := must(r.listen(ctx, r.apiAddr)), must(r.listen(ctx, r.webAddr))
	r.running.Go(func() { httpapi.Serve(ctx, api, r.api) })
	r.running.Go(func() { server.Serve(web) })
}

// stop closes the node, and waits for the program.
func (r *replica) stop() {
	r.Close()
	r.cancel()
	r.running.Wait()
}

// echo counts an effect, and returns the body after a while.
func (s *site) echo(ctx context.Context, m transport.Message) (transport.Message, error) {
	s.ledger.addEffect(m.Body)
	return work(ctx, m)
}

func work(ctx context.Context, m transport.Message) (transport.Message, error) {
	if !wakeup.Sleep(ctx, aWhile) {
		return transport.Message{}, context.Cause(ctx)
	}
	return transport.Message{Body: m.Body}, nil
}

// serveJournal keeps a list of IDs, each of which is an effect.
func (s *site) serveJournal(ctx context.Context, owned *shard.Shard) error {
	m, err := shard.OpenMachine(ctx, owned, appendID)
	if err != nil {
		return err
	}

	shard.HandleRead(m, "last", func(ids *[]string, n int) []string { return (*ids)[max(len(*ids)-n, 0):] })
	return m.Serve(s.echo)
}

func appendID(ids *[]string, id string) int {
	*ids = append(*ids, id)
	return len(*ids)
}
