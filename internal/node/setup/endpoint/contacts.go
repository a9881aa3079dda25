package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/lookup"
)

const (
	// contactDelay is how long one contact has to answer before the next one is dialled as well.
	// With many contacts it is shorter, so that all are dialled within roundTime.
	contactDelay = 200 * time.Millisecond
	roundTime    = time.Second
	// answerDelay replaces contactDelay once a member has received the request.
	answerDelay = 3 * time.Second

	// joinTimeout is how long a new node looks for a member that adds it. The limit becomes
	// busyTimeout once a member has answered that it is busy, and while DNS has not answered.
	// formerTimeout applies to a node that can start with the list of its last run.
	joinTimeout   = 10 * time.Second
	busyTimeout   = time.Minute
	formerTimeout = 2 * time.Second

	// maxReported bounds the contacts that an error names.
	maxReported = 8
)

// verdict classifies the result of an attempt, and so says whether another attempt can succeed.
type verdict int

const (
	absent   verdict = iota // no node has answered
	busy                    // a node has answered, and will probably accept later
	refused                 // this contact will refuse again; another one may accept
	rejected                // all members will refuse
	accepted
)

// attempt is the result of asking or resolving one contact.
type attempt struct {
	contact string
	verdict verdict
	err     error
	answer  answer   // if the verdict is accepted
	records []string // the addresses of a contact that has a host name
}

// search asks contacts until one accepts. A silent contact never delays the others for long, and a
// slow contact can still succeed: attempts overlap, with at most one in progress for each address.
type search struct {
	contacts []string // HOST:PORT
	network  link.Network
	// ask asks the node at one address. It calls connected when that node has received the request.
	ask func(ctx context.Context, addr string, connected func()) attempt
	log *slog.Logger

	// patience and busyPatience limit the search; see joinTimeout. With 0, only a refusal that
	// lasts for joinTimeout ends it.
	patience, busyPatience time.Duration

	queue     []string        // still to be started in this round
	longest   int             // the greatest length that queue has had
	running   map[string]bool // by contact
	answering map[string]bool // the running contacts that have received the request
	failures  map[string]attempt
	resolved  time.Time // when the first lookup of any name most recently succeeded
}

// run blocks until a contact accepts, the search is hopeless, its time is over, or ctx ends.
func (s *search) run(ctx context.Context) (answer, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	s.running, s.answering, s.failures = make(map[string]bool), make(map[string]bool), make(map[string]attempt)
	connected, results := make(chan string), make(chan attempt) // unbuffered, so that they arrive in order
	backoff := retry.Backoff{Min: 200 * time.Millisecond, Max: 3 * time.Second}
	began, usual := time.Now(), s.busyPatience

	next, review := time.NewTimer(0), time.NewTimer(s.period())
	defer next.Stop()
	defer review.Stop()

	for patient := false; ; {
		if s.patience == 0 {
			duty.ReportWaiting(ctx, "waiting for a member: "+s.failure().Error())
		}

		select {
		case <-next.C:
			if contact, ok := s.take(); ok {
				wg.Go(func() { s.try(ctx, contact, connected, results) })
			}
			if len(s.queue) > 0 {
				next.Reset(min(contactDelay, roundTime/time.Duration(s.longest)))
			} else {
				next.Reset(retry.Jitter(backoff.Next()))
			}

		case contact := <-connected:
			s.answering[contact] = true
			if s.patience == 0 || s.patience > answerDelay {
				next.Reset(answerDelay)
				s.busyPatience = max(s.busyPatience, late.From(ctx).Allow(usual, answerHops))
			}

		case a := <-results:
			if a.verdict == accepted {
				return a.answer, nil
			}
			if s.record(a); a.verdict == rejected {
				return answer{}, a.err
			}
			if s.allRefuse() {
				return answer{}, s.failure()
			}

			patient = patient || a.verdict == busy
			if len(s.queue) > 0 {
				next.Reset(0)
			} else if a.verdict == busy {
				next.Reset(retry.Jitter(backoff.Next()))
			}

		case <-review.C:
			if s.isOver(time.Since(began), patient) {
				return answer{}, s.timeout()
			}
			s.log.Warn("cannot join yet, retrying", "waited", time.Since(began).Round(time.Second), "error", s.failure())
			review.Reset(min(time.Since(began), s.remaining(time.Since(began))))

		case <-ctx.Done():
			return answer{}, fmt.Errorf("%w: %w", context.Cause(ctx), s.failure())
		}
	}
}

// period returns the time after which the search is first reviewed.
func (s *search) period() time.Duration {
	if s.patience == 0 {
		return joinTimeout
	}
	return s.patience
}

// remaining returns the longest time until the next review.
func (s *search) remaining(waited time.Duration) time.Duration {
	if s.patience == 0 {
		return time.Minute
	}
	return s.busyPatience - waited
}

// isOver reports whether the search gives up. patient means that a member has been busy.
func (s *search) isOver(waited time.Duration, patient bool) bool {
	if s.patience == 0 {
		return s.has(refused) && !s.has(busy)
	}
	return waited >= s.busyPatience || !patient && len(s.answering) == 0 && !s.awaitsDNS()
}

// awaitsDNS reports whether the first lookup of a name still runs, or has ended too recently for its
// addresses to answer.
func (s *search) awaitsDNS() bool {
	return time.Since(s.resolved) < answerDelay || slices.ContainsFunc(s.contacts, func(contact string) bool {
		_, notIP := netip.ParseAddrPort(contact)
		_, ended := s.failures[contact]
		return notIP != nil && !ended
	})
}

// take returns the next contact that is not being asked, and begins a round if necessary.
func (s *search) take() (contact string, ok bool) {
	if len(s.queue) == 0 {
		s.enqueue(s.contacts)
	}
	if len(s.queue) == 0 {
		return "", false
	}

	contact, s.queue = s.queue[0], s.queue[1:]
	s.running[contact] = true
	return contact, true
}

func (s *search) enqueue(contacts []string) {
	for _, contact := range contacts {
		if !s.running[contact] && !slices.Contains(s.queue, contact) {
			s.queue = append(s.queue, contact)
		}
	}
	s.longest = max(s.longest, len(s.queue))
}

// try asks an address or resolves a host name, and sends the result.
func (s *search) try(ctx context.Context, contact string, connected chan<- string, results chan<- attempt) {
	var a attempt
	if _, err := netip.ParseAddrPort(contact); err == nil {
		a = s.ask(ctx, contact, func() {
			select {
			case connected <- contact:
			case <-ctx.Done():
			}
		})
	} else {
		a.records, a.err = link.RecordsWithin(ctx, s.network, contact, lookup.Timeout)
	}

	a.contact = contact
	if ctx.Err() == nil {
		select {
		case results <- a:
		case <-ctx.Done():
		}
	}
}

// record stores the result of an attempt that has not ended the search.
func (s *search) record(a attempt) {
	delete(s.running, a.contact)
	delete(s.answering, a.contact)
	before, known := s.failures[a.contact]
	s.failures[a.contact] = a
	if !known && len(a.records) > 0 {
		s.resolved = time.Now()
	}

	// Forget the addresses that a name no longer has.
	for _, gone := range before.records {
		if !slices.Contains(a.records, gone) {
			delete(s.failures, gone)
		}
	}
	s.enqueue(a.records)

	if a.err != nil && (!known || before.verdict != a.verdict) {
		s.log.Info("cannot join through a contact", "contact", a.contact, "error", a.err)
	}
}

func (s *search) has(v verdict) bool {
	for _, a := range s.failures {
		if a.verdict == v {
			return true
		}
	}
	return false
}

// allRefuse reports whether each address has refused for good. An address at which nothing listens
// also counts, if another address of the same name has refused: localhost often has two addresses.
func (s *search) allRefuse() bool {
	refuses := func(addr string) bool { return s.failures[addr].verdict == refused }
	mayAccept := func(addr string) bool { return !refuses(addr) && !link.Refused(s.failures[addr].err) }

	return !slices.ContainsFunc(s.contacts, func(contact string) bool {
		records := s.failures[contact].records
		return !refuses(contact) && (!slices.ContainsFunc(records, refuses) || slices.ContainsFunc(records, mayAccept))
	})
}

// unansweredError is the error of a search that has reached no node.
type unansweredError struct{ error }

func (e unansweredError) Unwrap() error { return e.error }

// timeout returns the error of a search whose time is over.
func (s *search) timeout() error {
	if s.has(refused) || s.has(busy) {
		return s.failure()
	}
	return unansweredError{s.failure()}
}

// failure returns the latest error of each contact. Errors from nodes that have answered come first.
func (s *search) failure() error {
	all := slices.SortedFunc(maps.Values(s.failures), func(a, b attempt) int {
		return cmp.Or(cmp.Compare(b.verdict, a.verdict), cmp.Compare(a.contact, b.contact))
	})

	var errs []error
	for _, a := range all {
		if a.err != nil {
			errs = append(errs, a.err)
		}
	}
	for _, contact := range slices.Sorted(maps.Keys(s.running)) {
		if _, failed := s.failures[contact]; !failed {
			errs = append(errs, fmt.Errorf("%s: no answer", contact))
		}
	}

	if len(errs) > maxReported {
		errs = append(errs[:maxReported], fmt.Errorf("and %d more contacts", len(errs)-maxReported))
	}
	return cmp.Or(errors.Join(errs...), errors.New("no contact has answered"))
}
