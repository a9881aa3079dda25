package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/grafana/ckit/shard"

	"github.com/kith-go/kith/bench/harness"
)

// retryDelay is the time between the attempts of a call.
const retryDelay = 5 * time.Millisecond

// errNotOwner means that the worker that was asked does not own the shard.
var errNotOwner = errors.New("not the owner")

// router is what the workers of etcd and of the ring share: they find the owner of a shard by
// consistent hashing, and call it over HTTP/2.
type router struct {
	self    harness.Member
	journal *journal
	sharder shard.Sharder
	owned   atomic.Pointer[[]atomic.Bool] // by shard; nil before the worker takes any

	client *http.Client
	server *http.Server
	mux    *http.ServeMux
}

// startRouter starts to serve calls.
func startRouter(self harness.Member, j *journal, sharder shard.Sharder) (*router, error) {
	ln, err := net.Listen("tcp", self.ClientAddr())
	if err != nil {
		return nil, err
	}

	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	r := &router{self: self, journal: j, sharder: sharder, mux: http.NewServeMux()}
	r.client = &http.Client{Transport: &http.Transport{Protocols: protocols}}
	r.server = &http.Server{Handler: r.mux, Protocols: protocols}

	r.mux.HandleFunc("POST /call/{shard}", r.serve)
	go r.server.Serve(ln) // until close
	return r, nil
}

// close finishes the calls in progress. ckit keeps requests open, so it does not wait for long.
func (r *router) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	r.server.Shutdown(ctx)
}

// setCount sets the number of shards.
func (r *router) setCount(shards int) { r.owned.Store(new(make([]atomic.Bool, shards))) }

// count returns the number of shards.
func (r *router) count() int { return len(*r.owned.Load()) }

// setOwned starts or stops serving a shard.
func (r *router) setOwned(index int, owned bool) {
	switch {
	case (*r.owned.Load())[index].Swap(owned) == owned:
	case owned:
		r.journal.add(gained, index)
	default:
		r.journal.add(lost, index)
	}
}

// lookup returns the address of the worker that should own a shard, "" if there is none.
func (r *router) lookup(index int) string {
	peers, err := r.sharder.Lookup(shard.StringKey(strconv.Itoa(index)), 1, shard.OpReadWrite)
	if err != nil {
		return ""
	}
	return peers[0].Addr
}

// wants reports whether this worker should own a shard.
func (r *router) wants(index int) bool { return r.lookup(index) == r.self.ClientAddr() }

func (r *router) serve(w http.ResponseWriter, request *http.Request) {
	index, err := strconv.Atoi(request.PathValue("shard"))
	if owned := r.owned.Load(); err != nil || owned == nil || !(*owned)[index].Load() {
		w.WriteHeader(http.StatusMisdirectedRequest)
		return
	}
	io.Copy(w, request.Body)
}

// call implements system. Like kith, it repeats only attempts that certainly have not run.
func (r *router) call(ctx context.Context, key string) error {
	index := int(uint64(shard.StringKey(key)) % uint64(r.count()))
	for {
		err := r.attempt(ctx, index)
		failure, _ := errors.AsType[*net.OpError](err)
		if !errors.Is(err, errNotOwner) && (failure == nil || failure.Op != "dial") {
			return err
		}

		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

func (r *router) attempt(ctx context.Context, index int) error {
	owner := r.lookup(index)
	if owner == "" {
		return errNotOwner
	}

	url := fmt.Sprintf("http://%s/call/%d", owner, index)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	reply, err := r.client.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()

	if reply.StatusCode != http.StatusOK {
		return errNotOwner
	}
	_, err = io.Copy(io.Discard, reply.Body)
	return err
}
