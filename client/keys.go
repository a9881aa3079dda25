package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Entry is one key in a [Listing]. Its fields mean the same as in [kv.Entry].
type Entry struct {
	// Key is the name of the key.
	Key string `json:"key"`
	// Value is its value.
	Value Value `json:"value"`
	// Size is the length of the value in bytes. Only [Client.ListSizes] sets it.
	Size int `json:"size,omitempty"`
	// Revision is the revision of its last change.
	Revision kv.Revision `json:"revision"`
	// Created is the revision at which the key was created.
	Created kv.Revision `json:"created"`
	// TTL is the time until the key expires, 0 if it does not.
	TTL Millis `json:"ttl_ms,omitzero"`
	// Ephemeral reports whether the key ends with a session.
	Ephemeral bool `json:"ephemeral,omitempty"`
	// Directory reports whether the entry stands for all keys that begin with Key.
	Directory bool `json:"directory,omitempty"`
}

// NewEntry returns e as the API encodes it.
func NewEntry(e kv.Entry) Entry {
	return Entry{
		Key:       e.Key,
		Value:     e.Value,
		Revision:  e.Revision,
		Created:   e.Created,
		TTL:       Millis(e.TTL),
		Ephemeral: e.Ephemeral,
		Directory: e.Directory,
	}
}

// Listing is the reply to GET /data?values=true: a [kv.Page].
type Listing struct {
	// Revision is the revision of the state that was listed.
	Revision kv.Revision `json:"revision"`
	// Entries are sorted by key.
	Entries []Entry `json:"entries"`
	// Next is the parameter "after" for the next page, "" if this is the last one.
	Next string `json:"next,omitempty"`
}

// WriteOptions are the conditions and the lifetime of a write. The zero value means no condition
// and no expiry. For a write under a lock, see [Client.IfHeld].
type WriteOptions struct {
	// IfRevision, if not 0, is the revision that the key must be at.
	IfRevision kv.Revision
	// IfAbsent means that the key must not exist.
	IfAbsent bool
	// TTL, if not 0, is the time after which the key is deleted, in whole milliseconds.
	TTL time.Duration
}

// write returns the request for a write with these options.
func (o WriteOptions) write(op, method, route, name string, value []byte) request {
	query := url.Values{}
	wanted := kv.IfRevision(o.IfRevision)
	if o.IfRevision != 0 {
		query.Set("if-rev", format(o.IfRevision))
	}
	if o.IfAbsent {
		query.Set("absent", "true")
		wanted = kv.IfAbsent()
	}

	return request{
		op:     op,
		name:   name,
		method: method,
		path:   namePath(route, name),
		query:  query,
		body:   value,
		wanted: wanted,
	}
}

// Get returns the entry of the key. If the key does not exist, the error is [kv.ErrNotFound].
func (c *Client) Get(ctx context.Context, key string) (kv.Entry, error) {
	r := request{op: "get", name: key, path: namePath("/data/", key), query: c.reading()}
	header, value, err := c.do(ctx, r)
	if err != nil {
		return kv.Entry{}, err
	}

	entry := kv.Entry{Key: key, Ephemeral: header.Get(httpwire.EphemeralHeader) != ""}
	if len(value) > 0 {
		entry.Value = value
	}
	if entry.Revision, err = r.revision(c, header); err != nil {
		return kv.Entry{}, err
	}
	if entry.Revision == 0 {
		return kv.Entry{}, r.fail(kv.ErrNotFound, outcome.NotDone)
	}

	created, _ := strconv.ParseUint(header.Get(httpwire.CreatedHeader), 10, 64)
	left, _ := strconv.ParseInt(header.Get(httpwire.TTLHeader), 10, 64)
	entry.Created, entry.TTL = kv.Revision(created), time.Duration(left)*time.Millisecond
	return entry, nil
}

// List returns the keys that have the prefix and sort after the argument after. It returns at most
// limit keys; 0 means as many as fit on a page.
func (c *Client) List(ctx context.Context, prefix, after string, limit int) (kv.Page, error) {
	return c.ListDelimited(ctx, prefix, "", after, limit)
}

// ListDelimited is List for one level of a hierarchy: see [kv.Delimiter].
func (c *Client) ListDelimited(ctx context.Context, prefix, delimiter, after string, limit int) (kv.Page, error) {
	r := c.list(prefix, delimiter, after, limit)
	r.query.Set("values", "true")
	var l Listing
	if _, err := c.decode(ctx, r, &l); err != nil {
		return kv.Page{}, err
	}

	page := kv.Page{Revision: l.Revision, Next: l.Next, Entries: make([]kv.Entry, len(l.Entries))}
	for i, e := range l.Entries {
		page.Entries[i] = kv.Entry{
			Key:       e.Key,
			Value:     e.Value,
			Revision:  e.Revision,
			Created:   e.Created,
			TTL:       time.Duration(e.TTL),
			Ephemeral: e.Ephemeral,
			Directory: e.Directory,
		}
	}
	return page, nil
}

// ListSizes is ListDelimited for callers that need only the sizes of the values, which it does not
// download. The entries have [Entry.Size], and no Value.
func (c *Client) ListSizes(ctx context.Context, prefix, delimiter, after string, limit int) (Listing, error) {
	r := c.list(prefix, delimiter, after, limit)
	r.query.Set("values", "true")
	r.header = http.Header{httpwire.PreferHeader: {httpwire.PreferSizes}}
	var l Listing
	if _, err := c.decode(ctx, r, &l); err != nil {
		return Listing{}, err
	}

	for i := range l.Entries {
		e := &l.Entries[i]
		e.Size, e.Value = max(e.Size, len(e.Value)), nil // a proxy may drop the preference
	}
	return l, nil
}

// Names returns the sorted names of the keys that have the prefix and sort after the argument
// after. It returns at most limit names; 0 means all.
func (c *Client) Names(ctx context.Context, prefix, after string, limit int) (names []string, err error) {
	return c.NamesDelimited(ctx, prefix, "", after, limit)
}

// NamesDelimited is Names for one level of a hierarchy, as in [Client.ListDelimited]. The names of
// directories end with the delimiter.
func (c *Client) NamesDelimited(ctx context.Context, prefix, delimiter, after string, limit int) (names []string, err error) {
	_, err = c.decode(ctx, c.list(prefix, delimiter, after, limit), &names)
	return names, err
}

func (c *Client) list(prefix, delimiter, after string, limit int) request {
	query := c.reading()
	query.Set("prefix", prefix)
	query.Set("after", after)
	query.Set("limit", strconv.Itoa(max(limit, 0)))
	if delimiter != "" {
		query.Set("delimiter", delimiter)
	}
	return request{op: "list", name: prefix, path: "/data", query: query}
}

// Set writes the key and returns its new revision.
func (c *Client) Set(ctx context.Context, key string, value []byte, o WriteOptions) (kv.Revision, error) {
	return c.revision(ctx, o.set(key, value))
}

func (o WriteOptions) set(key string, value []byte) request {
	r := o.write("set", http.MethodPost, "/data/", key, value)
	if o.TTL != 0 {
		r.query.Set("ttl", o.TTL.String())
	}
	return r
}

// Delete deletes the key and returns the revision of the change. It ignores TTL.
func (c *Client) Delete(ctx context.Context, key string, o WriteOptions) (kv.Revision, error) {
	return c.revision(ctx, o.delete(key))
}

func (o WriteOptions) delete(key string) request {
	return o.write("delete", http.MethodDelete, "/data/", key, nil)
}

// DeletePrefix deletes all keys with the prefix; "" is a prefix of all keys. It returns their
// number and the revision of the change.
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (int, kv.Revision, error) {
	return c.deletePrefix(ctx, deletePrefixRequest(prefix))
}

func deletePrefixRequest(prefix string) request {
	r := request{
		op:     "delete prefix",
		name:   prefix,
		method: http.MethodDelete,
		path:   "/data",
		query:  url.Values{"prefix": {prefix}},
	}

	if prefix == "" {
		r.query = url.Values{"all": {"true"}}
	}
	return r
}

func (c *Client) deletePrefix(ctx context.Context, r request) (int, kv.Revision, error) {
	header, _, err := c.do(ctx, r)
	if err != nil {
		return 0, 0, err
	}

	deleted, err := strconv.Atoi(header.Get(httpwire.DeletedHeader))
	if err != nil {
		return 0, 0, r.invalidReply(c, "it has no header "+httpwire.DeletedHeader)
	}

	revision, err := r.revision(c, header)
	return deleted, revision, err
}

// reading returns the query parameters that every read request has.
func (c *Client) reading() url.Values {
	query := url.Values{}
	if c.stale {
		query.Set("stale", "true")
	}
	return query
}

func format[T ~uint64](n T) string { return strconv.FormatUint(uint64(n), 10) }
