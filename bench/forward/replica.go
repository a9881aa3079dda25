package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"time"

	"golang.org/x/net/websocket"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/shard"
)

const shards = 48

var registry = harness.Registry[*replica]{
	Kinds: map[string]func(context.Context, harness.Spec) (*replica, func(), error){"kith": startReplica},
	Jobs:  map[string]func() harness.Job[*replica]{"describe": func() harness.Job[*replica] { return new(describe) }},
}

// replica is a server process.
type replica struct {
	harness.NoProber
	node    *kith.Node
	set     *shard.Set
	backend *httptest.Server // for the reverse proxies of other replicas
	runs    *os.File
}

func keyPath(clusterDir string) string { return filepath.Join(clusterDir, "key") }
func runsPath(m harness.Member) string { return m.Dir + ".runs" }

func startNode(ctx context.Context, s harness.Spec) (*kith.Node, error) {
	self := s.Members[s.Node]
	key, err := os.ReadFile(keyPath(filepath.Dir(self.Dir)))
	if err != nil {
		return nil, err
	}

	list := new(peers.Peers)
	for i, m := range s.Members {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: m.Name, IPAddr: "127.0.0.1",
			Port: uint16(m.Client), ControlPort: uint16(m.Peer)})
	}
	return kith.Start(ctx, kith.Config{Name: self.Name, Peers: list, Dir: self.Dir, Key: string(key)})
}

func startReplica(ctx context.Context, s harness.Spec) (_ *replica, stop func(), err error) {
	self, p := s.Members[s.Node], new(replica)
	ln, err := net.Listen("tcp", self.ExtraAddr())
	if err != nil {
		return nil, nil, err
	}
	if p.runs, err = os.OpenFile(runsPath(self), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
		return nil, nil, err
	}
	if p.node, err = startNode(ctx, s); err != nil {
		return nil, nil, err
	}
	if s.Profile != "" {
		if f, err := os.OpenFile(filepath.Join(s.Profile, self.Name+".pprof"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			_ = pprof.StartCPUProfile(f)
		}
	}

	p.set, p.backend = p.node.Shards("web", shards), httptest.NewTLSServer(p)
	owners := forward.Owner(p.node, p.set, func(r *http.Request) string { return r.PathValue("key") })
	mux := http.NewServeMux()
	mux.Handle("/kith/{key}", owners)
	mux.Handle("/bare/{key}", p)
	mux.Handle("/proxy/{port}", newProxy(p.backend.Client().Transport.(*http.Transport).TLSClientConfig))
	server := &http.Server{Handler: mux}

	var wg sync.WaitGroup
	wg.Go(func() { log.Print(server.Serve(ln)) })
	wg.Go(func() {
		log.Print(p.set.Run(ctx, func(ctx context.Context, _ *shard.Shard) error { return owners.Serve(ctx, p) }))
	})
	return p, func() {
		pprof.StopCPUProfile()
		draining, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		server.Shutdown(draining)
		p.node.Leave(ctx)
		wg.Wait()
	}, nil
}

// ServeHTTP is the application. The query is the ID of a request to record.
func (p *replica) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		websocket.Handler(func(c *websocket.Conn) { io.CopyBuffer(c, c, make([]byte, 64)) }).ServeHTTP(w, r)
		return
	}

	if id := r.URL.RawQuery; id != "" {
		fmt.Fprintln(p.runs, id)
	}
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Write(body)
}

func newProxy(config *tls.Config) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", "127.0.0.1:"+r.In.PathValue("port")
		},
		Transport:  &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 2 * callers, DisableCompression: true},
		BufferPool: &proxyBuffers{sync.Pool{New: func() any { return new(proxyBuffer) }}},
	}
}

type proxyBuffer [32 << 10]byte

type proxyBuffers struct{ pool sync.Pool }

func (p *proxyBuffers) Get() []byte  { return p.pool.Get().(*proxyBuffer)[:] }
func (p *proxyBuffers) Put(b []byte) { p.pool.Put((*proxyBuffer)(b)) }

// Probe implements harness.Prober.
func (p *replica) Probe(ctx context.Context, _ int) error { return p.node.Ready(ctx) }

// Applied implements harness.Prober. Probe waits for a node to catch up.
func (p *replica) Applied(context.Context, int) (uint64, error) { return 0, nil }

// describe waits until the replica has its share of the shards.
type describe struct{}

type description struct {
	Key         string // of one of its shards
	BackendPort int
}

// Run implements harness.Job.
func (*describe) Run(_ context.Context, p *replica) (any, error) {
	for ; ; time.Sleep(50 * time.Millisecond) {
		d, own := description{BackendPort: p.backend.Listener.Addr().(*net.TCPAddr).Port}, 0
		for i, seen := 0, make(map[int]bool); len(seen) < shards; i++ {
			key := fmt.Sprint(i)
			if index := p.set.Of(key); !seen[index] {
				seen[index] = true
				if owner, _ := p.set.Owner(key); owner.Node == p.node.Name() {
					d.Key, own = key, own+1
				}
			}
		}
		if own == shards/harness.ClusterSize {
			return d, nil
		}
	}
}
