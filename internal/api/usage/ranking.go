package usage

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/kithtype"
)

const (
	// Period is the part of the minute that is forgotten at once.
	Period  = 10 * time.Second
	periods = int(time.Minute / Period)

	maxNames     = 128 // names that one period tracks
	maxNameBytes = 200
	sampleRate   = 8
	topNames     = 10
	// callBytes is the size at which the data of a call costs about as much as the call itself.
	callBytes = 1 << 10
)

// Ranking finds the heaviest of any number of names, with the algorithm of Misra and Gries. It keeps
// every name that has more than a 64th of the weight. A name that is evicted loses its counts
// of that period. The zero value is empty. It is safe for concurrent use.
type Ranking struct {
	mu      sync.Mutex
	current map[string]*counter
	earlier [periods - 1][]kithtype.Consumer // the newest first
}

type counter struct {
	kithtype.Consumer
	score int64 // its weight, less what evictions have taken from all names
}

// Add counts one call. It does not retain name.
func (r *Ranking) Add(name string, bytes int) { r.add(name, 1, int64(bytes)) }

// Sample is Add for calls that take only microseconds. It records one in sampleRate calls, with
// sampleRate times the weight.
func (r *Ranking) Sample(name string, bytes int) {
	if rand.N(sampleRate) == 0 {
		r.add(name, sampleRate, sampleRate*int64(bytes))
	}
}

// AddBytes counts further bytes of a call.
func (r *Ranking) AddBytes(name string, bytes int) { r.add(name, 0, int64(bytes)) }

func (r *Ranking) add(name string, calls, bytes int64) {
	name = name[:min(len(name), maxNameBytes)]

	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.current[name]
	if c == nil {
		r.makeRoom()
		c = &counter{Name: strings.Clone(name)}
		r.current[c.Name] = c
	}
	c.Calls += calls
	c.Bytes += bytes
	c.score += bytes + calls*callBytes
}

// makeRoom evicts the lighter half of the names if there is no room for another.
func (r *Ranking) makeRoom() {
	if r.current == nil {
		r.current = make(map[string]*counter)
	}
	if len(r.current) < maxNames {
		return
	}

	scores := make([]int64, 0, maxNames)
	for _, c := range r.current {
		scores = append(scores, c.score)
	}
	slices.Sort(scores)

	for name, c := range r.current {
		if c.score -= scores[maxNames/2]; c.score <= 0 {
			delete(r.current, name)
		}
	}
}

func (r *Ranking) rotate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	copy(r.earlier[1:], r.earlier[:])
	r.earlier[0], r.current = r.appendCurrent(nil), nil
}

func (r *Ranking) appendCurrent(all []kithtype.Consumer) []kithtype.Consumer {
	for _, c := range r.current {
		all = append(all, c.Consumer)
	}
	return all
}

func (r *Ranking) top() []kithtype.Consumer {
	r.mu.Lock()
	all := r.appendCurrent(slices.Concat(r.earlier[:]...))
	r.mu.Unlock()
	return top(all)
}

// Weight returns the cost by which users are ranked, in bytes.
func Weight(c kithtype.Consumer) int64 { return c.Bytes + c.Calls*callBytes }

// top adds up the counts of each name, and returns the heaviest.
func top(all []kithtype.Consumer) []kithtype.Consumer {
	sums := make(map[string]kithtype.Consumer)
	for _, c := range all {
		sum := sums[c.Name]
		sums[c.Name] = kithtype.Consumer{Name: c.Name, Calls: sum.Calls + c.Calls, Bytes: sum.Bytes + c.Bytes}
	}

	sorted := slices.SortedFunc(maps.Values(sums), func(a, b kithtype.Consumer) int {
		return cmp.Or(cmp.Compare(Weight(b), Weight(a)), cmp.Compare(a.Name, b.Name))
	})
	return sorted[:min(len(sorted), topNames)]
}
