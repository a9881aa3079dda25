package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

func TestTimerThatIsMovedWhileItFires(t *testing.T) {
	early, late := &timer{"a", time.Unix(1, 0)}, &timer{"a", time.Unix(2, 0)}

	state := timers{}
	for _, e := range []event{{Set: early}, {Set: late}, {Fired: early}} {
		state.apply(e)
	}
	if first := state.first(); first == nil || *first != *late {
		t.Errorf("the first timer is %v", first)
	}

	if state.apply(event{Fired: late}); state.first() != nil {
		t.Errorf("the timers are %v", state)
	}
}

// TestTimersSurviveAKill: the timers of a killed replica fire on the others, unless they were
// canceled.
func TestTimersSurviveAKill(t *testing.T) {
	long.Test(t)
	c, addr := replicas.New(t, "alpha", "bravo", "charlie"), ports.Addr(t)
	alpha := c.Start("alpha", "-http", addr)
	bravo := c.Start("bravo", "-http", ports.Addr(t))
	charlie := c.Start("charlie", "-http", ports.Addr(t))

	// ask returns the owner of the timer, "" after a failure.
	ask := func(method, path string) string {
		request, err := http.NewRequest(method, "http://"+addr+"/"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return ""
		}
		defer response.Body.Close()

		body, _ := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return ""
		}
		return strings.TrimSpace(string(body))
	}

	n := 0
	ofCharlie := func() (id string) {
		replicas.Await(t, "a timer of charlie", func() bool {
			n++
			id = fmt.Sprint("timer-", n)
			return ask(http.MethodPut, id+"?after=1h") == "charlie"
		})
		return id
	}
	do := func(method, path string) {
		replicas.Await(t, method+" "+path, func() bool { return ask(method, path) != "" })
	}

	// A timer that is canceled too late may fire. On a slow machine, try a new one with more time.
	kept, canceled, after := ofCharlie(), "", 2*time.Second
	for ; ; after *= 2 {
		canceled = ofCharlie()
		began := time.Now()
		do(http.MethodPut, fmt.Sprint(canceled, "?after=", after))
		do(http.MethodDelete, canceled)
		if time.Since(began) < after {
			break
		}
	}

	do(http.MethodPut, fmt.Sprint(kept, "?after=", after+time.Second))
	charlie.Kill()

	fired := func(id string) bool {
		return alpha.HasPrinted(id+" fires") || bravo.HasPrinted(id+" fires") || charlie.HasPrinted(id+" fires")
	}
	replicas.Await(t, "the timer fires", func() bool { return fired(kept) })
	if fired(canceled) {
		t.Error("a canceled timer has fired")
	}
}
