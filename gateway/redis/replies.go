package redis

import (
	"container/heap"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// waitForClient is how long a reply waits for its subscriber; waitWhenFull applies while all waiting replies
	// together exceed maxWaiting bytes, and when the gateway closes.
	waitForClient = 30 * time.Second
	waitWhenFull  = time.Second
	maxWaiting    = 64 << 20
	// replyOverhead is what a waiting reply needs besides its bytes.
	replyOverhead = 512
	// maxQuery is how many replies are looked up at once.
	maxQuery = 512
	// newReply is how long a reply without a subscriber is sent again without a pause: clients subscribe soon, and timers take a
	// millisecond or more.
	newReply = 400 * time.Microsecond
)

// Where a reply goes. The request says that; if it is missing or malformed, the reply goes to both.
const (
	toChannel = "channel"
	toList    = "list"
	toBoth    = "both"
)

// reply is the answer to one request.
type reply struct {
	call, channel string
	to            string // toChannel, toList or toBoth
	json, packed  []byte
	made          time.Time
	next          time.Time // time of the next attempt
	sent          bool      // Redis has received it once, so that only a subscriber is missing
	failure       error     // of the last attempt
	rejection     string    // why the function was not called, if the request was rejected
}

// topic returns the topic of problems with sending r.
func (r *reply) topic() topic {
	if r.to == toList {
		return topicListReplies
	}
	return topicChannelReplies
}

// encode sets the reply to the data or the error.
func (r *reply) encode(data []byte, err error) {
	status := "ok"
	if err != nil {
		status, data = "error", encodeString(err.Error())
	}
	r.json = slices.Concat([]byte(`{"status":"`+status+`","data":`), data, []byte("}"))
	r.packed = packReply(status, data)
}

func (r *reply) size() int { return len(r.json) + len(r.packed) + replyOverhead }

// send publishes a reply now, or as soon as there is a subscriber.
func (g *Gateway) send(r *reply) {
	if time.Now().Before(r.made) || !g.publish(r) {
		g.keep(r)
	}
}

// keep puts replies into the outbox. It drops replies that are too old.
func (g *Gateway) keep(replies ...*reply) {
	var dropped []string
	for _, r := range replies {
		if !g.replies.add(r) {
			dropped = append(dropped, r.call)
			g.reportDropped(r)
		}
	}
	if len(dropped) > 0 {
		_ = g.client.HDel(context.Background(), callsStart+g.id, dropped...).Err()
	}
}

// reportDropped reports a reply that has reached no client, unless that is normal: clients need not
// wait for replies.
func (g *Gateway) reportDropped(r *reply) {
	switch {
	case r.failure != nil && !r.sent:
		g.notices.raise(r.topic(), "a reply to a client of Redis was lost: "+g.target.explain(r.failure))
	case r.rejection != "":
		g.notices.raise(topicRejected, "a request through Redis was rejected, and its client may not have seen the error: "+r.rejection)
	}
}

// reportFailure records why an attempt to send r has failed. Only refusals are reported at once:
// other parts of the gateway report broken connections.
func (g *Gateway) reportFailure(r *reply, err error) {
	r.failure = err
	if _, refused := errors.AsType[goredis.Error](err); refused {
		g.notices.raise(r.topic(), "replies to clients of Redis fail: "+g.target.explain(err))
	}
}

// publish reports whether the reply needs no further attempt: it is in its list, a subscriber has
// received it, or Redis no longer knows its request.
func (g *Gateway) publish(r *reply) bool {
	subscribers, err := g.scripts.reply.Run(context.Background(), g.client, []string{callsStart + g.id}, r.call, r.to, r.channel, r.json, r.packed).Int()
	if err != nil {
		g.reportFailure(r, err)
		return false
	}

	if subscribers < 0 {
		if r.failure == nil && !r.sent { // otherwise an earlier attempt may have arrived
			g.notices.raise(topicForgotten, "a reply to a client of Redis was dropped because Redis no longer knows its request: "+
				"Redis has lost or evicted data, or this gateway was out of contact for too long")
		}
		return true
	}

	g.notices.clear(r.topic())
	r.sent = true
	if r.to == toBoth {
		r.to = toChannel // the reply is already in its list
	}
	return subscribers > 0
}

// sendWaiting sends the replies in the outbox when their subscribers appear, until it is closed and empty.
func (g *Gateway) sendWaiting() {
	for {
		due, ended := g.replies.await()
		if ended {
			return
		}
		subscribers, err := g.client.PubSubNumSub(context.Background(), channels(due)...).Result()
		g.keep(slices.DeleteFunc(due, func(r *reply) bool {
			if err != nil {
				g.reportFailure(r, err)
				return false
			}
			wanted := !r.sent || subscribers[r.channel]+subscribers[packedStart+r.channel] > 0
			return wanted && g.publish(r)
		})...)
	}
}

// channels returns both channels of each reply.
func channels(replies []*reply) (names []string) {
	for _, r := range replies {
		names = append(names, r.channel, packedStart+r.channel)
	}
	return names
}

// outbox holds replies without a subscriber.
type outbox struct {
	mu      sync.Mutex
	waiting replyHeap
	bytes   int
	closed  bool
	changed chan struct{} // has an element after add and close
}

func newOutbox() *outbox { return &outbox{changed: make(chan struct{}, 1)} }

// add schedules the next attempt: at once for a new reply, and after half its age for an older
// reply. It returns false if the reply is too old.
func (o *outbox) add(r *reply) bool {
	now := time.Now()
	age := now.Sub(r.made)
	switch {
	case age < 0:
		r.next = r.made
	case age < newReply:
		r.next = now
	default:
		r.next = now.Add(min(age/2, time.Second))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	limit := waitForClient
	if o.closed || o.bytes > maxWaiting {
		limit = waitWhenFull
	}
	if age > limit || age < 0 && limit < waitForClient {
		return false
	}
	heap.Push(&o.waiting, r)
	o.bytes += r.size()
	wakeup.Signal(o.changed)
	return true
}

// await waits for replies whose next attempt is due, and removes them. It reports whether the outbox is closed and
// empty.
func (o *outbox) await() (due []*reply, ended bool) {
	for {
		due, wait, ended := o.due()
		if len(due) > 0 || ended {
			return due, ended
		}
		timer := time.NewTimer(wait)
		select {
		case <-o.changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// due removes the replies that are due. If there are none, wait is the time until the next one.
func (o *outbox) due() (due []*reply, wait time.Duration, ended bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	for len(o.waiting) > 0 && len(due) < maxQuery {
		if wait = o.waiting[0].next.Sub(now); wait > 0 {
			return due, wait, false
		}
		r := heap.Pop(&o.waiting).(*reply)
		o.bytes -= r.size()
		due = append(due, r)
	}
	return due, time.Hour, o.closed && len(due) == 0
}

// close makes sendWaiting end within about a second.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	now := time.Now()
	for _, r := range o.waiting {
		r.next = now
	}
	wakeup.Signal(o.changed)
}

func (o *outbox) len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.waiting)
}

// replyHeap orders replies by their next attempt.
type replyHeap []*reply

func (h replyHeap) Len() int           { return len(h) }
func (h replyHeap) Less(i, j int) bool { return h[i].next.Before(h[j].next) }
func (h replyHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *replyHeap) Push(r any)        { *h = append(*h, r.(*reply)) }
func (h *replyHeap) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return r
}
