package e2e

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
)

// busyVariable is the environment variable that makes a node's process busy after SIGUSR1.
const busyVariable = "KITH_E2E_BUSY"

const (
	busyDelay = time.Second // the scheduling delay at the end of the ramp
	busyRamp  = 8 * time.Second
	timeSlice = 10 * time.Millisecond
)

func init() {
	if os.Getenv(busyVariable) == "" {
		return
	}

	begin := make(chan os.Signal, 1)
	signal.Notify(begin, syscall.SIGUSR1)
	go func() {
		<-begin
		const goroutines = busyDelay / timeSlice
		for i := range goroutines {
			time.AfterFunc(busyRamp*i/goroutines, occupyProcessor)
		}
	}()
}

// occupyProcessor is a goroutine that computes, as far as Go's scheduler can tell. It sleeps in raw
// system calls, which keep the processor, and so takes no CPU time from other tests.
func occupyProcessor() {
	for {
		slice := syscall.NsecToTimespec(int64(timeSlice))
		syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&slice)), 0, 0)
		runtime.Gosched()
	}
}

func TestBusyProcessesKeepTheirLocks(t *testing.T) {
	long.Test(t)
	c := newCluster(t, "alpha", "bravo", "charlie")
	c.Command = func(string) []string { return []string{"env", "GOMAXPROCS=1", busyVariable + "=1"} }
	for _, name := range c.Names {
		config := c.Config(name)
		config.LongestTTL = kith.DefaultLongestSessionTTL
		c.StartWith(config)
	}
	c.Ready()
	defer c.Kill(c.Names...)

	ask := func(name string, q request) (response, error) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		r, _, err := c.Node(name).ask(ctx, q, nil)
		return r, err
	}

	holding, stop := context.WithCancel(t.Context())
	defer stop()
	lost := make(chan error, len(c.Names))
	for _, name := range c.Names {
		if _, err := ask(name, request{Acquire: &Queue{Name: name, Label: name, Limit: 1}}); err != nil {
			t.Fatal(err)
		}
		node := c.Node(name)
		go func() {
			_, _, err := node.ask(holding, request{Await: name}, nil)
			lost <- err
		}()
	}

	for _, name := range c.Names {
		c.Node(name).Signal(syscall.SIGUSR1)
	}
	time.Sleep(busyRamp + kith.DefaultSessionTTL)

	for _, name := range c.Names {
		c.Eventually(name+" to be ready, late, and to have a longer session", func() bool {
			r, err := ask(name, request{Probe: true})
			return err == nil && r.Status.SchedulingDelay > busyDelay/4 && r.Status.StretchedTTL > 0
		})
	}
	if len(lost) > 0 {
		t.Errorf("a lock was lost: %v", <-lost)
	}
}
