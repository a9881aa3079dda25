package web

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestWebappLocalRestart: with -local, the page names a restart as the cause, and only a restart.
func TestWebappLocalRestart(t *testing.T) {
	long.Costly(t)
	inOwnNetwork(t, func(programs string) { // -local has fixed ports
		const site = "http://localhost:8080"
		start := func() (stop func()) {
			cmd := exec.Command(filepath.Join(programs, "webapp"), "-local")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			stop = sync.OnceFunc(func() {
				cmd.Process.Signal(os.Interrupt)
				cmd.Wait()
			})
			t.Cleanup(stop)

			wait.Until(t, "the page is served", func() bool {
				reply, err := anyCertificate.Get(site)
				return err == nil && reply.Body.Close() == nil && reply.StatusCode == 200
			})
			return stop
		}

		stop := start()
		page := open(t, startBrowser(t), site)
		page.submit("Sign up", "ann", testPassword)
		page.addNote("before")

		stop()
		start()
		page.awaitText("#reason", "The program has restarted")
		page.screenshots("restarted")

		page.submit("Sign up", "ann", testPassword)
		page.addNote("after")
		page.is(`fetch("sign-out-everywhere", {method: "POST", body: new URLSearchParams({user: "ann"})})`)
		page.awaitText("#reason", "Your session has expired, or was ended")
	})
}
