package cluster_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// pageSize is the number of servers in a reply. Real clouds have 1000.
const pageSize = 4

// compute is a compute service that lists and shows servers as Nova does.
type compute struct {
	*cloudtest.Cloud

	mu      sync.Mutex // guards servers
	servers []server
}

type server struct {
	ID        string               `json:"id"`
	Name      string               `json:"name"`
	Status    string               `json:"status"` // "" means ACTIVE
	Metadata  map[string]string    `json:"metadata"`
	Addresses map[string][]address `json:"addresses"`
	// Unreachable means that the part of the cloud that has the server does not answer.
	Unreachable bool `json:"-"`
	// Unlisted means that lists omit the server, as they can while it moves to another cell.
	Unlisted bool `json:"-"`
}

type address struct {
	Addr    string `json:"addr"`
	Version int    `json:"version"`
	Type    string `json:"OS-EXT-IPS:type"`
}

func newCompute(servers ...server) *compute {
	c := &compute{Cloud: cloudtest.New(), servers: servers}
	c.Intercept = c.serve
	return c
}

// set replaces all servers.
func (c *compute) set(servers ...server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.servers = servers
}

func (c *compute) serve(w http.ResponseWriter, r *http.Request) bool {
	_, id, ok := strings.Cut(r.URL.Path, "/servers/")
	if !ok {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	w.Header().Set("Content-Type", "application/json")
	i := slices.IndexFunc(c.servers, func(s server) bool { return s.ID == id })
	switch {
	case id == "detail":
		json.NewEncoder(w).Encode(c.list(r))
	case i < 0:
		w.WriteHeader(http.StatusNotFound)
	case c.servers[i].Unreachable && !partial(r):
		w.WriteHeader(http.StatusInternalServerError)
	default:
		json.NewEncoder(w).Encode(map[string]any{"server": c.servers[i].shown()})
	}
	return true
}

// list returns a page. Unreachable servers appear only in the space that is left on the first one.
func (c *compute) list(r *http.Request) map[string]any {
	marker := r.FormValue("marker")
	var page []server
	for _, s := range c.servers[slices.IndexFunc(c.servers, func(s server) bool { return s.ID == marker })+1:] {
		if !s.Unreachable && !s.Unlisted && len(page) < pageSize {
			page = append(page, s.shown())
		}
	}
	for _, s := range c.servers {
		if s.Unreachable && marker == "" && partial(r) && len(page) < pageSize {
			page = slices.Insert(page, 0, s.shown())
		}
	}

	body := map[string]any{"servers": append([]server{}, page...)}
	if len(page) == pageSize {
		next := c.URL + r.URL.Path + "?marker=" + page[pageSize-1].ID
		body["servers_links"] = []map[string]string{{"rel": "next", "href": next}}
	}
	return body
}

// partial reports whether a request accepts servers that cannot be read.
func partial(r *http.Request) bool { return r.Header.Get("OpenStack-API-Version") == "compute 2.69" }

// shown returns the server as the service shows it.
func (s server) shown() server {
	if s.Unreachable {
		return server{ID: s.ID, Status: "UNKNOWN"}
	}
	s.Status = cmp.Or(s.Status, "ACTIVE")
	return s
}

// machine returns a server of the cluster shop with more metadata.
func machine(n int, name string, metadata ...string) server {
	s := server{
		ID: fmt.Sprintf("11111111-0000-4000-8000-%012d", n), Name: name,
		Metadata: map[string]string{"kith-cluster": "shop"}, Addresses: fixed(fixedIP(n)),
	}
	for _, pair := range metadata {
		key, value, _ := strings.Cut(pair, "=")
		s.Metadata[key] = value
	}
	return s
}

func fixed(addr string) map[string][]address {
	return map[string][]address{"private": {{Addr: addr, Version: 4, Type: "fixed"}}}
}

func fixedIP(n int) string { return fmt.Sprintf("10.0.0.%d", n) }
