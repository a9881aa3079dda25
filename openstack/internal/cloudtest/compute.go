package cloudtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
)

// compute holds servers, volumes and containers in the content delivery network. Cloud.mu guards it.
type compute struct {
	servers, volumes map[string]map[string]any // ID → JSON
	cdn              map[string]map[string]any
	created          int
}

func (c *Cloud) computeRoutes() {
	c.servers, c.volumes, c.cdn = map[string]map[string]any{}, map[string]map[string]any{}, map[string]map[string]any{}
	c.resource("/compute/v2.1", "server", c.servers, func(server map[string]any) map[string]any {
		server["status"] = "ACTIVE"
		server["flavor"] = map[string]any{"id": server["flavorRef"]}
		server["image"] = map[string]any{"id": server["imageRef"]}
		server["addresses"] = map[string]any{"private": []any{map[string]any{
			"addr": fmt.Sprintf("10.0.0.%d", c.created), "version": 4, "OS-EXT-IPS:type": "fixed",
		}}}
		return map[string]any{"id": server["id"], "adminPass": "generated"}
	})
	c.resource("/volume/v3/"+ProjectID, "volume", c.volumes, func(volume map[string]any) map[string]any {
		volume["status"] = "available"
		return volume
	})
	c.mux.HandleFunc("GET /compute/v2.1/flavors/detail", func(w http.ResponseWriter, r *http.Request) {
		reply(w, http.StatusOK, map[string]any{"flavors": []any{
			map[string]any{"id": "100", "name": "xsmall", "vcpus": 1, "ram": 1024, "disk": 30},
			map[string]any{"id": "101", "name": "small", "vcpus": 2, "ram": 2048, "disk": 60},
		}})
	})
	for _, service := range []string{"image", "network"} { // the catalogue has no version in these services' URLs
		c.mux.HandleFunc("GET /"+service+"/{$}", func(w http.ResponseWriter, r *http.Request) {
			reply(w, http.StatusOK, map[string]any{"versions": []any{map[string]any{"id": "v2.0", "status": "CURRENT"}}})
		})
	}
	c.mux.HandleFunc("GET /image/v2/images", func(w http.ResponseWriter, r *http.Request) {
		reply(w, http.StatusOK, map[string]any{"images": []any{
			map[string]any{"id": "1359", "name": "debian-12", "status": "active", "size": 400 << 20, "created_at": "2026-01-02T03:04:05Z"},
		}})
	})
	c.mux.HandleFunc("GET /cdn/v1.0/"+ProjectID, func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		reply(w, http.StatusOK, sorted(c.cdn))
	})
	c.mux.HandleFunc("/cdn/v1.0/"+ProjectID+"/{name}", func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		name := r.PathValue("name")
		entry := c.cdn[name]
		if entry == nil {
			if r.Method != http.MethodPut {
				fail(w, http.StatusNotFound, "not in the CDN")
				return
			}
			entry = map[string]any{"name": name, "x-cdn-uri": "http://" + name + ".cdn.test", "ttl": 86400}
			c.cdn[name] = entry
		}
		entry["cdn_enabled"] = r.Header.Get("X-Cdn-Enabled")
		if ttl := r.Header.Get("X-Ttl"); ttl != "" {
			entry["ttl"] = json.Number(ttl)
		}
		w.Header().Set("X-Cdn-Uri", entry["x-cdn-uri"].(string))
		w.WriteHeader(http.StatusAccepted)
	})
}

// resource adds the routes to create, list, read and delete one kind of resource. complete fills in
// the fields that the service adds to a new resource, and returns the reply.
func (c *Cloud) resource(base, kind string, all map[string]map[string]any, complete func(map[string]any) map[string]any) {
	c.mux.HandleFunc("POST "+base+"/"+kind+"s", func(w http.ResponseWriter, r *http.Request) {
		var body map[string]map[string]any
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || body[kind] == nil {
			fail(w, http.StatusBadRequest, "malformed request")
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		item := body[kind]
		c.created++
		item["id"] = fmt.Sprintf("%s-%d", kind, c.created)
		for _, field := range []string{"created", "updated"} {
			item[field] = time.Now().UTC().Format(time.RFC3339)
		}
		answer := complete(item)
		all[item["id"].(string)] = item
		reply(w, http.StatusAccepted, map[string]any{kind: answer})
	})
	c.mux.HandleFunc("GET "+base+"/"+kind+"s/detail", func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		list := sorted(all)
		if r.URL.Query().Get("marker") != "" {
			list = []map[string]any{}
		}
		reply(w, http.StatusOK, map[string]any{kind + "s": list})
	})
	c.mux.HandleFunc("GET "+base+"/"+kind+"s/{id}", func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		item := all[r.PathValue("id")]
		if item == nil {
			fail(w, http.StatusNotFound, kind+" could not be found.")
			return
		}
		reply(w, http.StatusOK, map[string]any{kind: item})
	})
	c.mux.HandleFunc("DELETE "+base+"/"+kind+"s/{id}", func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if all[r.PathValue("id")] == nil {
			fail(w, http.StatusNotFound, kind+" could not be found.")
			return
		}
		delete(all, r.PathValue("id"))
		w.WriteHeader(http.StatusAccepted)
	})
}

func sorted(items map[string]map[string]any) []map[string]any {
	list := []map[string]any{}
	for _, key := range slices.Sorted(maps.Keys(items)) {
		list = append(list, items[key])
	}
	return list
}
