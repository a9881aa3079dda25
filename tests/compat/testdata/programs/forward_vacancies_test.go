package programs

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
)

// serveAfterLoad makes a node compete for the group "web", whose leader loads its state before it serves.
func (p *program) serveAfterLoad(name string, load time.Duration) {
	web := p.Node(name).Group("web")
	front := forward.Leader(p.Node(name), web)
	page := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "page") })

	go web.Lead(p.t.Context(), 1, func(ctx context.Context) error {
		select {
		case <-ctx.Done():
		case <-time.After(load):
		}
		return front.Serve(ctx, page)
	})
}

// visit returns a request that charlie takes, which must succeed, and leave no notice.
func (p *program) visit() operation {
	node := p.Node("charlie")
	front := forward.Leader(node, node.Group("web"))
	return func(ctx context.Context, _ int) error {
		reply := httptest.NewRecorder()
		if front.ServeHTTP(reply, httptest.NewRequestWithContext(ctx, "GET", "/", nil)); reply.Code != http.StatusOK {
			return fmt.Errorf("charlie answers %d %q", reply.Code, reply.Body)
		}

		for _, notice := range node.Status().Notices {
			if notice.Code == "forward-unserved" {
				return fmt.Errorf("charlie has the notice %q", notice.Text)
			}
		}
		return nil
	}
}

// Each leader loads for 8 s. Requests arrive in and after the gaps of a start, a deploy and a crash.
func TestSiteLoadsInEachTakeover(t *testing.T) {
	run(t, func(p *program) {
		p.deploy(func(name string) { p.serveAfterLoad(name, 8*time.Second) })
		for _, change := range []func(){
			func() {},
			func() { p.leave("alpha"); p.restart("alpha") },
			func() { p.Kill("bravo"); p.restart("bravo"); time.Sleep(6 * time.Second) },
		} {
			change()
			p.call(0, time.Minute, p.visit())
			time.Sleep(10 * time.Second)
			p.call(0, time.Minute, p.visit())
		}
	})
}
