package kv_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

var errPort = errors.New("the port must be positive")

func validServer(s server) error {
	if s.Port < 1 {
		return errPort
	}
	return nil
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := newStore(t)
		ctx := t.Context()

		var ports []int
		var reported []error
		starting, cancel := context.WithCancel(ctx)
		live := must(kv.Typed[server](s, "config/", nil).Follow(starting, "db", kv.FollowOptions[server]{
			Default:  server{Port: 1},
			Validate: validServer,
			OnChange: func(s server) { ports = append(ports, s.Port) },
			OnError:  func(err error) { reported = append(reported, err) },
		}))
		defer live.Close()
		cancel() // it bounds only the first read

		set := func(key, value string) kv.Revision {
			defer synctest.Wait()
			return must(s.Set(ctx, key, []byte(value)))
		}
		good := set("config/db", `{"Port":2}`)
		set("config/db2", `{"Port":9}`)

		bad := []string{"{", "", "[]", `{"Port":3,"Addr":4}`, `{"Port":-1}`}
		for _, value := range bad {
			revision := set("config/db", value)
			if live.Get().Port != 2 || live.Revision() != good {
				t.Fatalf("%q has replaced the good value: %+v", value, live.Get())
			}
			if e, ok := errors.AsType[*kv.DecodeError](live.Err()); !ok || e.Revision != revision || !strings.Contains(live.Err().Error(), "config/db") {
				t.Fatalf("%q is reported as %v", value, live.Err())
			}
		}
		if len(reported) != len(bad) || !errors.Is(reported[len(bad)-1], errPort) {
			t.Errorf("reported: %v", reported)
		}

		set("config/db", `{"Port":4}`)
		if live.Get().Port != 4 || live.Err() != nil {
			t.Errorf("after the fix: %+v, %v", live.Get(), live.Err())
		}

		must(s.Delete(ctx, "config/db"))
		synctest.Wait()
		if !slices.Equal(ports, []int{1, 2, 4, 1}) || live.Revision() != 0 {
			t.Errorf("changes %v, at revision %d", ports, live.Revision())
		}

		n.Close()
		synctest.Wait()
		if live.Get().Port != 1 || !errors.Is(live.Err(), outcome.ErrClosed) {
			t.Errorf("after the node has ended: %+v, %v", live.Get(), live.Err())
		}
	})
}

func TestFollowFailsAtTheStart(t *testing.T) {
	s, n := newStore(t)
	view, options := kv.Typed[server](s, "", nil), kv.FollowOptions[server]{Validate: validServer}

	must(s.Set(t.Context(), "db", []byte("{}")))
	_, err := view.Follow(t.Context(), "db", options)
	wantError(t, err, errPort, outcome.NotDone, "follow")

	n.BarrierError = errInjected
	_, err = view.Follow(t.Context(), "db", options)
	wantError(t, err, errInjected, outcome.NotDone, "get")
}

func TestFollowStartsWithDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		ctx := t.Context()
		must(s.Set(ctx, "n", []byte("typo")))

		var calls []string
		live := must(kv.Typed[int](s, "", nil).Follow(ctx, "n", kv.FollowOptions[int]{
			Default:          10,
			StartWithDefault: true,
			OnChange:         func(n int) { calls = append(calls, fmt.Sprint(n)) },
			OnError:          func(error) { calls = append(calls, "error") },
		}))
		defer live.Close()

		synctest.Wait()
		if _, bad := errors.AsType[*kv.DecodeError](live.Err()); !bad || live.Get() != 10 || live.Revision() != 0 {
			t.Errorf("at the start: %d at revision %d, %v", live.Get(), live.Revision(), live.Err())
		}

		must(s.Set(ctx, "n", []byte("5")))
		synctest.Wait()
		if fmt.Sprint(calls) != "[10 error 5]" || live.Get() != 5 || live.Err() != nil {
			t.Errorf("after the correction: %d, %v; the calls were %v", live.Get(), live.Err(), calls)
		}
	})
}

// TestFollowAfterResync: a value that is slow to apply still ends at the key's last state.
func TestFollowAfterResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		ctx := t.Context()
		view, proceed := kv.Typed[int](s, "", nil), make(chan struct{})
		live := must(view.Follow(ctx, "n", kv.FollowOptions[int]{Default: -1, OnChange: func(n int) {
			if n == 1 {
				<-proceed
			}
		}}))

		must(view.Set(ctx, "n", 1))
		synctest.Wait()
		must(view.Delete(ctx, "n"))
		for range 10 { // more than the history keeps
			must(s.Set(ctx, "other", make([]byte, 1<<20)))
		}
		close(proceed)
		synctest.Wait()
		if live.Get() != -1 {
			t.Errorf("got %d, want the default", live.Get())
		}

		live.Close()
		must(view.Set(ctx, "n", 2))
		synctest.Wait()
		if live.Get() != -1 || live.Err() != nil {
			t.Errorf("after Close: %d, %v", live.Get(), live.Err())
		}
	})
}

func ExampleView_Follow() {
	type limits struct{ Uploads int }
	ctx, store := context.Background(), exampleStore()

	rejected := make(chan error, 1)
	config, err := kv.Typed[limits](store, "config/", nil).Follow(ctx, "limits", kv.FollowOptions[limits]{
		Default: limits{Uploads: 10},
		OnError: func(err error) { rejected <- err },
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer config.Close()

	if _, err := store.Set(ctx, "config/limits", []byte(`{"Uploads": 5`)); err != nil { // on any node
		fmt.Println(err)
		return
	}
	fmt.Println(<-rejected)
	fmt.Println(config.Get().Uploads)
	// Output:
	// follow "config/limits": kv: the value at revision 1 cannot be decoded: unexpected end of JSON input (not done)
	// 10
}
