package ratelimit

import (
	"container/list"
	"sync"
	"time"
)

// localCounts are the windows that a replica counts by itself, for Limit.LocalFallback.
type localCounts struct {
	limit Limit

	mu      sync.Mutex
	byKey   map[string]*list.Element
	windows list.List // holds *localWindow; all windows are equally long, so the first ends first
}

type localWindow struct {
	key   string
	count int64
	end   time.Time
}

// take counts a call. If the table is full, it refuses a new client until there is room.
func (c *localCounts) take(key string, n int64) Result {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	for c.windows.Len() > 0 && !c.first().end.After(now) {
		c.remove(c.first().key)
	}

	if c.byKey[key] == nil {
		if c.windows.Len() >= c.limit.Clients {
			return c.limit.result(false, int64(c.limit.Calls), c.first().end.Sub(now))
		}
		if c.byKey == nil {
			c.byKey = make(map[string]*list.Element)
		}
		c.byKey[key] = c.windows.PushBack(&localWindow{key: key, end: now.Add(c.limit.Per)})
	}

	w := c.byKey[key].Value.(*localWindow)
	allowed := w.count <= int64(c.limit.Calls)-n
	if allowed {
		w.count += n
	}
	return c.limit.result(allowed, w.count, w.end.Sub(now))
}

func (c *localCounts) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(key)
}

func (c *localCounts) first() *localWindow { return c.windows.Front().Value.(*localWindow) }

func (c *localCounts) remove(key string) {
	if e := c.byKey[key]; e != nil {
		c.windows.Remove(e)
		delete(c.byKey, key)
	}
}
