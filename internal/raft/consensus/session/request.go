package session

import "time"

// Renewal is a value in the frames that renew sessions, and in their answers.
type Renewal struct {
	Session uint64
	// Nonce is different for each request of a node. A process begins with a random nonce, so that
	// a confirmation for a former process is not mistaken for a confirmation for this process.
	Nonce uint64
}

// Flags in Renewal.Session give its other bits another meaning. Releases that do not know a flag
// see an unknown session, and ignore the value.
const (
	// ageFlag asks how long ago the session was renewed. The answer has that age in microseconds.
	ageFlag = 1 << 63
	// grantFlag marks a confirmation that has the session's state.Machine.LastGrant.
	grantFlag = 1 << 62
	// ttlFlag marks a value that extends the preceding request. The value carries the request's TTL
	// in milliseconds, and its Term in place of the nonce.
	ttlFlag = 1 << 61
)

// Request asks the leader to renew a session, or for its age. TTL and Term need
// state.StretchFeature, and are for a node's own session.
type Request struct {
	Renewal
	// TTL is how long the renewal should last. 0 means the TTL that the session had when the leader
	// began to track it.
	TTL time.Duration
	// Term is a term that the sender was still in after it had read its clock, or 0.
	Term uint64
}

// Values returns the content of a frame with the request.
func (r Request) Values() []Renewal {
	if r.TTL == 0 {
		return []Renewal{r.Renewal}
	}
	return []Renewal{r.Renewal, {uint64(r.TTL/time.Millisecond) | ttlFlag, r.Term}}
}

// Requests returns the requests in the content of a frame.
func Requests(values []Renewal) (requests []Request) {
	for _, v := range values {
		if n := len(requests); n > 0 && v.Session&ttlFlag != 0 {
			requests[n-1].TTL, requests[n-1].Term = time.Duration(uint32(v.Session))*time.Millisecond, v.Nonce
		} else {
			requests = append(requests, Request{Renewal: v})
		}
	}
	return requests
}
