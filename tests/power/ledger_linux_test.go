package power

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
)

const (
	ledgerPrefix = "ledger/"
	// callTimeout ends a call, which is then retried.
	callTimeout = 5 * time.Second
	// writePause leaves most of the processors to other tests.
	writePause = 20 * time.Millisecond
)

// entry is the content of a key.
type entry struct {
	value    string
	revision kv.Revision
}

// entries are keys with their content.
type entries map[string]entry

// contain returns errLost unless e has all of want.
func (e entries) contain(want entries) error {
	missing := maps.Clone(want)
	maps.DeleteFunc(missing, func(key string, content entry) bool { return e[key] == content })
	if len(missing) > 0 {
		return fmt.Errorf("%w: %d of %d acknowledged writes are missing or changed", errLost, len(missing), len(want))
	}
	return nil
}

// ledger writes new keys, and records the acknowledged ones. The zero value is empty.
type ledger struct {
	writers sync.WaitGroup
	cancels []context.CancelFunc

	mu      sync.Mutex // guards written
	written entries
}

func (l *ledger) acknowledged() entries {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.written)
}

// write makes one attempt to write a new key.
func (l *ledger) write(ctx context.Context, api *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	key, value := ledgerPrefix+rand.Text(), rand.Text()
	revision, err := api.Set(ctx, key, []byte(value), client.WriteOptions{})
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written == nil {
		l.written = entries{}
	}
	l.written[key] = entry{value, revision}
	return nil
}

// writeBulk makes the log grow, and with it the state, until a snapshot takes more than one sync.
func writeBulk(ctx context.Context, api *client.Client) error {
	_, err := api.Set(ctx, "bulk/"+rand.Text()[:1], make([]byte, 192<<10), client.WriteOptions{})
	return err
}

// add blocks until m has acknowledged a new key.
func (l *ledger) add(m *machine) {
	wait.NoError(m.t, func() error { return l.write(m.t.Context(), m.api) })
}

// repeat calls write in the background on each machine, until stop.
func (l *ledger) repeat(write func(context.Context, *client.Client) error, machines ...*machine) {
	for _, m := range machines {
		ctx, cancel := context.WithCancel(m.t.Context())
		l.cancels = append(l.cancels, cancel)

		l.writers.Go(func() {
			for ctx.Err() == nil {
				write(ctx, m.api) // fails around starts and cuts
				time.Sleep(writePause)
			}
		})
	}
}

// stop ends the writes in the background, and waits for that.
func (l *ledger) stop() {
	for _, cancel := range l.cancels {
		cancel()
	}
	l.writers.Wait()
}

// keys reads the ledger's keys from m. It retries until that succeeds or check returns an error.
func (m *machine) keys(check func() error) (keys entries, failure error) {
	wait.NoError(m.t, func() (err error) {
		keys, err = readKeys(m.t.Context(), m.api)
		if failure = check(); failure != nil {
			return nil
		}
		return err
	})
	return keys, failure
}

func readKeys(ctx context.Context, api *client.Client) (entries, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	keys, last := entries{}, ""
	for {
		page, err := api.List(ctx, ledgerPrefix, last, 1000)
		if err != nil || len(page.Entries) == 0 {
			return keys, err
		}
		for _, e := range page.Entries {
			keys[e.Key], last = entry{string(e.Value), e.Revision}, e.Key
		}
	}
}
