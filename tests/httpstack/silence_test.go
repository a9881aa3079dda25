package httpstack

import (
	"io"
	"net/http"
	"slices"
	"testing"

	gingzip "github.com/gin-contrib/gzip"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/klauspost/compress/gzhttp"
	"github.com/labstack/echo/v4"
	echomiddleware "github.com/labstack/echo/v4/middleware"
)

// compressors are the usual ones apart from gorilla's, which is in commonStacks.
var compressors = []stack{
	{"gin gzip", func(h http.Handler, _ *int) http.Handler {
		router := gin.New()
		router.Any("/*path", gingzip.Gzip(gingzip.DefaultCompression), gin.WrapH(h))
		return router
	}},
	{"echo gzip", func(h http.Handler, _ *int) http.Handler {
		router := echo.New()
		router.Any("/*", echo.WrapHandler(h), echomiddleware.Gzip())
		return router
	}},
	{"chi gzip", func(h http.Handler, _ *int) http.Handler {
		router := chi.NewRouter()
		router.Use(chimiddleware.Recoverer, chimiddleware.Compress(5))
		router.Handle("/*", h)
		return router
	}},
	{"gzhttp", func(h http.Handler, _ *int) http.Handler { return gzhttp.GzipHandler(h) }},
}

// afterContext returns a handler that calls last when its context has ended.
func afterContext(last func(http.ResponseWriter)) func(*exchange) http.Handler {
	return func(x *exchange) http.Handler {
		return x.handle(func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Content-Type", "application/json") // chi compresses by type
			defer last(w)
			return x.work(r.Context())
		})
	}
}

// TestSilentHandler: no library inside turns a handler that has given up into a success.
func TestSilentHandler(t *testing.T) {
	nothing := afterContext(func(http.ResponseWriter) {})
	status := afterContext(func(w http.ResponseWriter) { w.WriteHeader(http.StatusOK) })
	flush := afterContext(func(w http.ResponseWriter) { w.(http.Flusher).Flush() })
	answer := afterContext(func(w http.ResponseWriter) { io.WriteString(w, "[]") })

	c := startClusters(t)
	for _, r := range []row{
		{name: "nothing", serve: nothing, cut: unknown},
		{name: "status", serve: status, cut: unknown},
		{name: "flush", serve: flush, cut: unknown},
		{name: "long poll", serve: nothing, endless: true, cut: unknown},
		{name: "long poll with status", serve: status, endless: true, cut: unknown},
		{name: "long poll with flush", serve: flush, endless: true, cut: unknown},
		{name: "long poll with answer", serve: answer, endless: true, cut: `^200 .* "\[\]" .*whole`},
	} {
		r.call, r.declared = get, true
		e := drainEnds
		if r.endless {
			e = moves
		}

		for _, stack := range slices.Concat(commonStacks, compressors) {
			for _, route := range []route{local, forwarded} {
				t.Run(r.name+"/"+stack.name+"/"+string(route), func(t *testing.T) {
					t.Parallel()
					s := setup{row: r, stack: stack, protocol: http1, place: inside, route: route}
					check(t, s.run(t, c, e), observations{client: r.cut, nextRequest: "^204 "})
				})
			}
		}
	}
}
