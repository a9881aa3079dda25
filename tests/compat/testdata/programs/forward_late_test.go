package programs

import (
	"compress/gzip"
	"io"
	"net/http"
	"testing"
	"time"

	_ "github.com/kith-go/kith/forward" // releases without it also lack runSite
)

// The handlers in this file reply while a deploy ends their requests.

// compressedWriter is the writer of a compressor.
type compressedWriter struct {
	http.ResponseWriter
	z *gzip.Writer
}

func (w compressedWriter) Write(p []byte) (int, error) { return w.z.Write(p) }

func (w compressedWriter) FlushError() error {
	if err := w.z.Flush(); err != nil {
		return err
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func compress(w http.ResponseWriter, r *http.Request, next http.Handler) {
	w.Header().Set("Content-Encoding", "gzip")
	z := gzip.NewWriter(w)
	defer z.Close()
	next.ServeHTTP(compressedWriter{w, z}, r)
}

// afterContext calls reply when the request's context has ended.
func afterContext(reply func(http.ResponseWriter)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		reply(w)
	}
}

// inDeploy makes one call at each entry, and stops the leader while they run.
func (s *site) inDeploy(call func(name string) operation) {
	for _, name := range entries {
		s.running.Go(func() { s.call(0, time.Minute, call(name)) })
	}
	time.Sleep(time.Second)
	s.leave("alpha")
}

// A search sends its head, and then the hits that it has found when the time is up.
func TestSiteFlushesLateResult(t *testing.T) {
	search := afterContext(func(w http.ResponseWriter) {
		w.WriteHeader(http.StatusOK)
		if http.NewResponseController(w).Flush() == nil {
			io.WriteString(w, "hits")
		}
	})
	runSite(t, compress, search, func(s *site) {
		s.inDeploy(func(name string) operation { return s.get(name, "/", "hits") })
	})
}

// An order is stored just after the drain, and confirmed through a compressor.
func TestSiteCreatesLateOrder(t *testing.T) {
	order := afterContext(func(w http.ResponseWriter) {
		w.WriteHeader(http.StatusCreated)
		io.WriteString(w, "order 7")
	})
	inner := func(w http.ResponseWriter, r *http.Request) { compress(w, r, order) }
	runSite(t, passOn, inner, func(s *site) {
		s.inDeploy(func(name string) operation { return s.send(name, "", nil, "201 order 7") })
	})
}
