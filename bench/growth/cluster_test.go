package growth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"time"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/peers"
)

var cluster = []operation{
	{
		name:  "peers: a minute with n that do not run",
		usual: 10,
		run: func(r *trial) {
			r.measure(r.n, func() {
				r.check(r.node.EditPeers(r.ctx, r.addAbsentPeers))
				time.Sleep(time.Minute)
			})
		},
	},
	{
		name:  "command: one key in `kith ls -l`, with values of n bytes",
		usual: 300,
		run: func(r *trial) {
			const count, token = 100, "token"
			r.concurrently(count, func(i int) { r.ok(r.node.KV().Set(r.ctx, name(i), make([]byte, r.n))) })

			api, reply := httpapi.New(r.node, httpapi.Options{Token: token}), httptest.NewRecorder()
			request := httptest.NewRequestWithContext(r.ctx, http.MethodGet, "http://127.0.0.1/data?values=true", nil)
			request.Header.Set("Authorization", "Bearer "+token)
			request.Header.Set(httpwire.PreferHeader, httpwire.PreferSizes)
			r.measure(count, func() { api.ServeHTTP(reply, request) })
			if reply.Code != http.StatusOK {
				r.check(fmt.Errorf("the listing fails: %d %s", reply.Code, reply.Body))
			}
		},
	},
}

// addAbsentPeers adds n peers whose machines refuse connections.
func (r *trial) addAbsentPeers(list *peers.Peers) error {
	for i := range r.n {
		addr := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})
		r.Network().Host(addr)
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(100 + i), Name: name(i), IPAddr: addr.String(), Port: 7000})
	}
	return nil
}
