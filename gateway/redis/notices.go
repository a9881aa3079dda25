package redis

import (
	"log/slog"
	"sync"
	"time"
)

const (
	// noticeTime is how long a notice stays in the status after it was last raised.
	noticeTime = 5 * time.Minute
	// noticeLogInterval is the minimum time between two log lines about one topic.
	noticeLogInterval = time.Minute
)

// topic is a kind of problem that does not keep the gateway from taking requests.
type topic int

const (
	topicRights         topic = iota // the access list lacks something that replies need
	topicEviction                    // Redis may evict keys of the gateway
	topicChannelReplies              // a reply could not be published
	topicListReplies                 // a reply could not be put into its list
	topicForgotten                   // Redis has lost a request while its function ran
	topicInvalidEntries              // the queue contained something other than numbers
	topicRejected                    // a request was rejected, and no client received the error
	topics
)

// notices holds the latest problem of each topic. It is safe for concurrent use.
type notices struct {
	log *slog.Logger

	mu     sync.Mutex
	latest [topics]notice
}

type notice struct {
	text           string // empty if the problem is solved
	raised, logged time.Time
}

func (n notice) current() bool { return n.text != "" && time.Since(n.raised) < noticeTime }

// raise records a problem, and logs it if it is new.
func (n *notices) raise(t topic, text string) {
	n.mu.Lock()
	latest := &n.latest[t]
	log := (!latest.current() || latest.text != text) && time.Since(latest.logged) >= noticeLogInterval
	latest.text, latest.raised = text, time.Now()
	if log {
		latest.logged = latest.raised
	}
	n.mu.Unlock()

	if log {
		n.log.Warn("problem with Redis", "problem", text)
	}
}

// clear removes the problem of a topic, and reports whether there was one.
func (n *notices) clear(t topic) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	had := n.latest[t].text != ""
	n.latest[t].text = ""
	return had
}

// all returns the current problems.
func (n *notices) all() (texts []string) {
	n.mu.Lock()
	defer n.mu.Unlock()

	for _, latest := range n.latest {
		if latest.current() {
			texts = append(texts, latest.text)
		}
	}
	return texts
}
