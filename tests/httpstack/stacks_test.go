package httpstack

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/gorilla/csrf"
	"github.com/gorilla/handlers"
	"github.com/labstack/echo/v4"
	echomiddleware "github.com/labstack/echo/v4/middleware"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	gin.DefaultWriter, gin.DefaultErrorWriter = io.Discard, io.Discard
	m.Run()
}

// stack is a router or middleware. wrap stores the status that the library has recorded, if any.
type stack struct {
	name string
	wrap func(h http.Handler, status *int) http.Handler
}

var (
	commonStacks = []stack{
		{"plain", func(h http.Handler, _ *int) http.Handler { return h }},
		{"gin", withGin},
		{"echo", withEcho},
		{"gorilla", withGorilla},
		{"gzip", func(h http.Handler, status *int) http.Handler {
			return withGorilla(handlers.CompressHandler(h), status)
		}},
		{"otelhttp", withOtel},
	}
	formStacks = slices.Concat(commonStacks, []stack{{"csrf", withCSRF}})
)

// around wraps h, and reports the status and the panic that reach the stack.
func (s stack) around(x *exchange, h http.Handler) http.Handler {
	var status int
	wrapped := s.wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		returned := false
		defer func() { x.report(panicked, !returned) }()
		h.ServeHTTP(w, r)
		returned = true
	}), &status)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { x.reportStatus(status) }()
		wrapped.ServeHTTP(w, r)
	})
}

func withGin(h http.Handler, status *int) http.Handler {
	router := gin.Default()
	router.Any("/*path", gin.WrapH(h), func(c *gin.Context) { *status = c.Writer.Status() })
	return router
}

func withEcho(h http.Handler, status *int) http.Handler {
	logger := echomiddleware.RequestLoggerWithConfig(echomiddleware.RequestLoggerConfig{
		LogStatus: true,
		LogValuesFunc: func(_ echo.Context, v echomiddleware.RequestLoggerValues) error {
			*status = v.Status
			return nil
		},
	})

	router := echo.New()
	router.Logger.SetOutput(io.Discard)
	router.Use(logger, echomiddleware.Recover(), echomiddleware.Secure(), echomiddleware.BodyLimit("1M"))
	router.Any("/*", echo.WrapHandler(h))
	return router
}

func withGorilla(h http.Handler, status *int) http.Handler {
	h = handlers.ProxyHeaders(handlers.CORS()(h))
	h = handlers.RecoveryHandler(handlers.RecoveryLogger(log.New(io.Discard, "", 0)))(h)
	return handlers.CustomLoggingHandler(io.Discard, h, func(_ io.Writer, p handlers.LogFormatterParams) { *status = p.StatusCode })
}

func withOtel(h http.Handler, status *int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		spans := tracetest.NewSpanRecorder()
		provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
		defer provider.Shutdown(context.Background())
		otelhttp.NewHandler(h, "site", otelhttp.WithTracerProvider(provider)).ServeHTTP(w, r)

		attributes := attribute.NewSet(spans.Ended()[0].Attributes()...)
		code, _ := attributes.Value("http.response.status_code")
		*status = int(code.AsInt64())
	})
}

var protect = csrf.Protect(make([]byte, 32), csrf.FieldName("token"))

// withCSRF parses the form to find its token.
func withCSRF(h http.Handler, status *int) http.Handler { return withGorilla(protect(h), status) }

// csrfToken returns what a browser gets with the page that has the form.
func csrfToken() (token string, cookie *http.Cookie) {
	page := httptest.NewRecorder()
	h := protect(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { token = csrf.Token(r) }))
	h.ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	return token, page.Result().Cookies()[0]
}
