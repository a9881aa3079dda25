package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestStoppedWriterIsRefused: a stopped writer loses the lock, and the store refuses what it
// writes when it resumes.
func TestStoppedWriterIsRefused(t *testing.T) {
	long.Test(t)
	c := replicas.Loopback(t)
	at := ports.Addr(t)
	store := c.Run("the store", "-serve", at)
	store.AwaitLine("the store is at http://" + at)
	var waiting []*replicas.Process
	for _, name := range []string{"alpha", "bravo", "charlie"} {
		waiting = append(waiting, c.Start(name, "-store", "http://"+at))
	}
	awaitHolder := func() (p *replicas.Process) {
		t.Helper()
		replicas.Await(t, "a waiting replica holds the lock", func() bool {
			i := slices.IndexFunc(waiting, func(p *replicas.Process) bool { return p.HasPrinted("holds the lock") })
			if i >= 0 {
				p = waiting[i]
				waiting = slices.Delete(waiting, i, i+1)
			}
			return p != nil
		})
		return p
	}
	first := awaitHolder()
	first.WriteLine("of the first")
	first.AwaitLine(`has written "of the first"`)
	first.Pause()

	second := awaitHolder()
	if line := second.AwaitLine("holds the lock"); !strings.HasSuffix(line, `the store has "of the first"`) {
		t.Errorf("the second holder printed %s", line)
	}
	second.WriteLine("of the second")
	second.AwaitLine(`has written "of the second"`)
	first.WriteLine("of the first, late")
	first.Resume()
	first.AwaitLine(first.Name + " was refused: stale token")
	if first.HasPrinted("late") {
		t.Error("the late write was not refused")
	}

	second.Terminate()
	third := awaitHolder()
	if line := third.AwaitLine("holds the lock"); !strings.HasSuffix(line, `the store has "of the second"`) {
		t.Errorf("the third holder printed %s", line)
	}
	third.Terminate()
	first.Terminate()
	store.Terminate()
}

// TestEndOfInput: the exit code is 0 only if the store has the last line, which it takes after the
// stop has begun.
func TestEndOfInput(t *testing.T) {
	long.Test(t)
	for status, want := range map[int]int{http.StatusOK: 0, http.StatusPreconditionFailed: 1} {
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				time.Sleep(200 * time.Millisecond)
				w.WriteHeader(status)
			}
		}))
		defer store.Close()

		writer := replicas.New(t, "alpha").Start("alpha", "-store", store.URL)
		writer.WriteLine("last")
		writer.CloseInput()
		if code := writer.AwaitExit(t); code != want || writer.HasPrinted(`has written "last"`) != (want == 0) {
			t.Errorf("after status %d, the exit code is %d, and the output %q", status, code, writer.Lines())
		}
	}
}

// TestStoreRemembersTokens: a reopened store has the same value and refuses the same tokens.
func TestStoreRemembersTokens(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store.json")
	open := func() client {
		s, err := openStore(path)
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(s)
		t.Cleanup(server.Close)
		t.Cleanup(http.DefaultClient.CloseIdleConnections)
		return client{server.URL}
	}
	store := open()
	for _, tt := range []struct {
		reopen bool
		method string
		token  uint64
		value  string
		want   string // "" if the store refuses
	}{
		{false, "PUT", 0, "no token", ""},
		{false, "PUT", 7, "a", "a"},
		{false, "PUT", 6, "late", ""},
		{false, "PUT", 7, "b", "b"},
		{true, "PUT", 6, "late", ""},
		{true, "GET", 9, "", "b"}, // the next holder shows its token
		{false, "PUT", 7, "late", ""},
		{true, "PUT", 7, "late", ""},
		{false, "GET", 9, "", "b"},
	} {
		if tt.reopen {
			store = open()
		}
		got, err := store.send(t.Context(), tt.method, tt.token, tt.value)
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("%s %q with token %d: %q, %v, want %q", tt.method, tt.value, tt.token, got, err, tt.want)
		}
	}
}
