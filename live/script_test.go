package live_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kith-go/kith/live"
)

// The module tests/web runs the script in browsers.
func TestScriptIsRevalidated(t *testing.T) {
	get := func(etag string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/any/path", nil)
		r.Header.Set("If-None-Match", etag)
		live.Script(w, r)
		return w
	}

	first := get(`"of another release"`)
	h := first.Header()
	if !strings.Contains(first.Body.String(), "export function connect") ||
		!strings.HasPrefix(h.Get("Content-Type"), "text/javascript") || h.Get("Cache-Control") != "no-cache" {
		t.Fatalf("got %d with %v", first.Code, h)
	}
	if again := get(h.Get("Etag")); again.Code != http.StatusNotModified {
		t.Errorf("got %d for the current ETag", again.Code)
	}
}
