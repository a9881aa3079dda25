package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"sync"
	"time"
)

const (
	// maxCached limits the size of one handler's cache, in bytes. Each reply counts as its size plus
	// cacheOverhead.
	maxCached     = 16 * mebi
	cacheOverhead = 256
)

// replyCache keeps the replies of a handler for a while, by the body of the request. Equal requests that arrive while
// one of them runs wait for its reply.
type replyCache struct {
	ttl     time.Duration
	handler Handler
	byKey   bool // requests are equal only if the header ShardKey is, too

	mu      sync.Mutex
	entries map[[sha256.Size]byte]*cachedReply
	bytes   int
}

// cachedReply is a reply in the cache. Its handler may still be running.
type cachedReply struct {
	done    chan struct{} // closed when the fields below are valid
	ok      bool
	reply   Message
	expires time.Time
	err     error // the handler's error; nil if the handler's caller has given up
}

func newReplyCache(ttl time.Duration, h Handler) *replyCache {
	return &replyCache{ttl: ttl, handler: h, entries: map[[sha256.Size]byte]*cachedReply{}}
}

// handle implements Handler. It does not cache errors, but returns an error to all requests that
// wait for the failed call.
func (c *replyCache) handle(ctx context.Context, r Message) (Message, error) {
	key := sha256.Sum256(r.Body)
	if c.byKey {
		key = sha256.Sum256(append(key[:], r.Header[ShardKey]...))
	}

	for {
		e, isNew := c.entry(key)
		if isNew {
			return c.run(ctx, key, e, r)
		}
		select {
		case <-e.done:
		case <-ctx.Done():
			return Message{}, ctx.Err()
		}
		switch {
		case e.ok:
			return e.shared(), nil
		case e.err != nil:
			return Message{}, e.err
		}
	}
}

// entry returns the entry of a request. If the entry is new, the caller must run the handler.
func (c *replyCache) entry(key [sha256.Size]byte) (e *cachedReply, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.entries[key]
	if e != nil && e.ok && time.Now().After(e.expires) {
		c.removeLocked(key, e)
		e = nil
	}
	if e != nil {
		return e, false
	}
	e = &cachedReply{done: make(chan struct{})}
	c.entries[key] = e
	return e, true
}

// run calls the handler and keeps its reply.
func (c *replyCache) run(ctx context.Context, key [sha256.Size]byte, e *cachedReply, r Message) (reply Message, err error) {
	returned := false
	defer func() { // also after a panic
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.ok = returned && err == nil; e.ok {
			e.reply, e.expires = reply, time.Now().Add(c.ttl)
			c.bytes += len(reply.Body) + cacheOverhead
			reply = e.shared()
			c.evictLocked(key)
		} else {
			delete(c.entries, key)
			if ctx.Err() == nil {
				e.err = err
			}
		}
		close(e.done)
	}()
	reply, err = c.handler(ctx, r)
	returned = true
	return reply, err
}

// evictLocked makes room in a full cache. It removes the expired replies, and then other replies until
// a quarter of the cache is free. It frees that much at once because each call scans the whole cache.
func (c *replyCache) evictLocked(latest [sha256.Size]byte) {
	if c.bytes <= maxCached {
		return
	}
	now := time.Now()
	for _, all := range []bool{false, true} {
		for key, e := range c.entries {
			if e.ok && key != latest && (now.After(e.expires) || all && c.bytes > maxCached*3/4) {
				c.removeLocked(key, e)
			}
		}
	}
}

func (c *replyCache) removeLocked(key [sha256.Size]byte, e *cachedReply) {
	delete(c.entries, key)
	c.bytes -= len(e.reply.Body) + cacheOverhead
}

// shared returns the reply with a body that the receiver owns.
func (e *cachedReply) shared() Message {
	reply := e.reply
	reply.Body = bytes.Clone(reply.Body)
	return reply
}
