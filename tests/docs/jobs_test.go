package docs

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestJobsPage runs the service of docs/jobs.md, together with its schedule.
func TestJobsPage(t *testing.T) {
	long.Test(t)
	const page = "docs/jobs.md"
	schedule := substitute(t, firstBlock(t, page, "", "cleanups :="), `"0 3 \* \* \*"`, `"@every 1s"`)

	p := programs(t)[page]
	p.main = substitute(t, p.main, `run\(_ context`, "run(ctx context")
	p.main = substitute(t, p.main, `import \(`, `$0 "github.com/kith-go/kith/cron"`)
	p.main = substitute(t, p.main, `return r\.Wait\(\)`, schedule+"if err != nil { return err }; $0")
	p.main = substitute(t, p.main, `r\.Serve\(`, `mux.HandleFunc("GET /{id}", func(w http.ResponseWriter, req *http.Request) {
		result, _ := r.Node().KV().Get(ctx, "thumbnails/"+req.PathValue("id"))
		w.Write(result.Value)
	}); $0`)
	p.main += `func cleanUp(context.Context, *jobs.Job[struct{}]) error { log.Print("cleaning up"); return nil }`

	s := newSandbox(t)
	service := s.start(t, p.confined().build(t))

	var reply *http.Response
	wait.NoError(t, func() (err error) {
		reply, err = http.Post("http://"+s.addr+"/ada/cat.png", "", nil)
		return err
	})
	defer reply.Body.Close()
	id, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		t.Fatalf("the upload has returned %s: %s, %v", reply.Status, id, err)
	}

	wait.Until(t, "the thumbnail is recorded", func() bool {
		_, result := get(t, "http://"+s.addr+"/"+strings.TrimSpace(string(id)), "")
		return result == `"cat.png.small"`
	})
	wait.Until(t, "the clean-up has run", func() bool { return service.contains("cleaning up") })
}
