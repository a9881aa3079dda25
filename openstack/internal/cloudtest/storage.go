package cloudtest

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// storage holds containers. Cloud.mu guards it.
type storage struct {
	containers map[string]map[string]*object // container → name → object
}

type object struct {
	data     []byte
	header   http.Header // the headers that were sent with the object
	etag     string
	segments []segment // set for a large object, whose data is empty
	modified time.Time
}

type segment struct {
	Path string `json:"path,omitempty"`
	ETag string `json:"etag,omitempty"`
	Size int    `json:"size_bytes,omitempty"`
	// The same fields, as the service lists them.
	Name  string `json:"name,omitempty"`
	Hash  string `json:"hash,omitempty"`
	Bytes int    `json:"bytes,omitempty"`
}

func (c *Cloud) storageRoutes() {
	c.containers = map[string]map[string]*object{}
	account := services["object-store"]
	c.mux.HandleFunc("GET "+account, func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		list := []map[string]any{}
		for _, name := range page(r, c.containers) {
			list = append(list, map[string]any{"name": name, "count": len(c.containers[name])})
		}
		reply(w, http.StatusOK, list)
	})
	c.mux.HandleFunc(account+"/{container}", c.container)
	c.mux.HandleFunc(account+"/{container}/{name...}", c.object)
}

// page returns one page of a listing: the next two names after the marker.
func page[V any](r *http.Request, items map[string]V) []string {
	query := r.URL.Query()
	var names []string
	for _, name := range slices.Sorted(maps.Keys(items)) {
		if name > query.Get("marker") && strings.HasPrefix(name, query.Get("prefix")) && len(names) < 2 {
			names = append(names, name)
		}
	}
	return names
}

func (c *Cloud) container(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := r.PathValue("container")
	objects, ok := c.containers[name]
	switch {
	case r.Method == http.MethodPut:
		if !ok {
			c.containers[name] = map[string]*object{}
		}
		w.WriteHeader(http.StatusCreated)
	case !ok:
		http.Error(w, "<html><h1>Not Found</h1></html>", http.StatusNotFound)
	case r.Method == http.MethodDelete:
		if len(objects) > 0 {
			http.Error(w, "<html><h1>Conflict</h1></html>", http.StatusConflict)
			return
		}
		delete(c.containers, name)
		w.WriteHeader(http.StatusNoContent)
	default:
		list := []map[string]any{}
		for _, name := range page(r, objects) {
			o := objects[name]
			entry := map[string]any{
				"name": name, "bytes": len(c.content(o)), "hash": o.etag, "content_type": o.header.Get("Content-Type"),
				"last_modified": o.modified.UTC().Format("2006-01-02T15:04:05.000000"),
			}
			if o.segments != nil {
				entry["slo_etag"] = o.etag
			}
			list = append(list, entry)
		}
		reply(w, http.StatusOK, list)
	}
}

func (c *Cloud) object(w http.ResponseWriter, r *http.Request) {
	var data []byte
	if r.Method == http.MethodPut {
		var err error
		if data, err = io.ReadAll(r.Body); err != nil {
			panic(http.ErrAbortHandler)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	objects, ok := c.containers[r.PathValue("container")]
	name := r.PathValue("name")
	o := objects[name]
	switch {
	case !ok || o == nil && r.Method != http.MethodPut:
		http.Error(w, "<html><h1>Not Found</h1></html>", http.StatusNotFound)
	case r.Method == http.MethodPut:
		o, status := c.newObject(r, data)
		if status == http.StatusCreated {
			objects[name] = o
			w.Header().Set("Etag", o.etag)
		}
		w.WriteHeader(status)
	case r.Method == http.MethodDelete:
		delete(objects, name)
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Get("multipart-manifest") == "get":
		var list []segment
		for _, s := range o.segments {
			list = append(list, segment{Name: s.Path, Hash: s.ETag, Bytes: s.Size})
		}
		reply(w, http.StatusOK, list)
	case strings.Trim(r.Header.Get("If-Match"), `"`) != o.etag && r.Header.Get("If-Match") != "":
		w.WriteHeader(http.StatusPreconditionFailed)
	default:
		r.Header.Del("If-Match")
		maps.Copy(w.Header(), o.header)
		w.Header().Set("Etag", o.etag)
		if o.segments != nil {
			w.Header().Set("Etag", `"`+o.etag+`"`)
			w.Header().Set("X-Static-Large-Object", "True")
		}
		http.ServeContent(w, r, "", o.modified, bytes.NewReader(c.content(o)))
	}
}

// newObject returns the object that a request stores, and the status of the reply.
func (c *Cloud) newObject(r *http.Request, data []byte) (*object, int) {
	o := &object{data: data, header: http.Header{}, modified: time.Now()}
	if from := r.Header.Get("X-Copy-From"); from != "" {
		from, _ = url.PathUnescape(from)
		source := c.lookup(from)
		if source == nil {
			return nil, http.StatusNotFound
		}
		o.data, o.header = c.content(source), source.header.Clone()
	}
	for key, value := range r.Header {
		if key == "Content-Type" || strings.HasPrefix(key, "X-Object-") || strings.HasPrefix(key, "X-Delete-") {
			o.header[key] = value
		}
	}
	if r.URL.Query().Get("multipart-manifest") == "put" {
		o.data = nil
		if json.Unmarshal(data, &o.segments) != nil {
			return nil, http.StatusBadRequest
		}
		all := md5.New()
		for _, s := range o.segments {
			part := c.lookup(s.Path)
			if part == nil || part.etag != s.ETag || len(part.data) != s.Size {
				return nil, http.StatusBadRequest
			}
			io.WriteString(all, s.ETag)
		}
		o.etag = hex.EncodeToString(all.Sum(nil))
		return o, http.StatusCreated
	}
	o.etag = fmt.Sprintf("%x", md5.Sum(o.data))
	if want := r.Header.Get("Etag"); want != "" && want != o.etag {
		return nil, http.StatusUnprocessableEntity
	}
	return o, http.StatusCreated
}

// lookup returns the object at /container/name, or nil.
func (c *Cloud) lookup(path string) *object {
	container, name, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return c.containers[container][name]
}

// content returns the data of an object or of its segments.
func (c *Cloud) content(o *object) []byte {
	if o.segments == nil {
		return o.data
	}
	var all []byte
	for _, s := range o.segments {
		all = append(all, c.lookup(s.Path).data...)
	}
	return all
}

// Corrupt replaces the content of an object, but not its checksum.
func (c *Cloud) Corrupt(container, name string, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.containers[container][name].data = data
}
