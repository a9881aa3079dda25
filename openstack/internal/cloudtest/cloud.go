// Package cloudtest is an OpenStack cloud in memory, for tests. It answers as the API reference says
// (https://docs.openstack.org/api-ref/), as far as the tests of this module need it.
//
// A [Cloud] is an [http.Handler], to be served over TCP with [Cloud.Serve], and an [http.RoundTripper], which works
// in virtual time.
package cloudtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// The credentials that a Cloud accepts.
const (
	Username  = "alice"
	Password  = "secret"
	Project   = "demo"
	ProjectID = "0123456789abcdef0123456789abcdef"
)

// Cloud is a cloud with one project. Set the exported fields before its first use.
type Cloud struct {
	// URL is the base URL of the cloud. The identity service is at URL+"/identity".
	URL string
	// Lifetime of tokens. Default: an hour.
	Lifetime time.Duration
	// Intercept, if not nil, is called for each request. If it returns true, it has answered the
	// request.
	Intercept func(w http.ResponseWriter, r *http.Request) bool

	mux *http.ServeMux

	mu        sync.Mutex
	down      bool                 // the identity service is down
	tokens    map[string]time.Time // token → expiry
	validated map[string]bool      // tokens that services have seen
	logins    int
	requests  int

	storage
	compute
	network
}

// New returns a cloud that works as a transport.
func New() *Cloud {
	c := &Cloud{
		URL:       "http://cloud.test",
		Lifetime:  time.Hour,
		mux:       http.NewServeMux(),
		tokens:    map[string]time.Time{},
		validated: map[string]bool{},
	}
	c.identityRoutes()
	c.storageRoutes()
	c.computeRoutes()
	c.networkRoutes()
	return c
}

// Serve makes the cloud available over TCP until the test ends, and sets its URL.
func (c *Cloud) Serve(t testing.TB) {
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.URL = server.URL
}

// Environment returns the variables of an openrc file for the cloud.
func (c *Cloud) Environment() map[string]string {
	return map[string]string{
		"OS_AUTH_URL":            c.URL + "/identity/v3",
		"OS_USERNAME":            Username,
		"OS_PASSWORD":            Password,
		"OS_PROJECT_NAME":        Project,
		"OS_USER_DOMAIN_NAME":    "Default",
		"OS_PROJECT_DOMAIN_NAME": "Default",
	}
}

// SetDown stops or starts the identity service. While it is down, the other services answer 503 to tokens that they
// have not seen.
func (c *Cloud) SetDown(down bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down = down
}

// Revoke makes all tokens invalid.
func (c *Cloud) Revoke() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.tokens)
}

// Logins returns the number of tokens that were issued.
func (c *Cloud) Logins() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.logins
}

// RoundTrip implements [http.RoundTripper].
func (c *Cloud) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	defer func() {
		if p := recover(); p == http.ErrAbortHandler {
			resp, err = nil, io.ErrUnexpectedEOF
		} else if p != nil {
			panic(p)
		}
	}()
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	resp = w.Result()
	resp.Request = r
	return resp, r.Context().Err()
}

// ServeHTTP implements [http.Handler].
func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	c.requests++
	w.Header().Set("X-Openstack-Request-Id", fmt.Sprintf("req-%d", c.requests))
	c.mu.Unlock()
	if c.Intercept != nil && c.Intercept(w, r) {
		return
	}
	if !strings.HasPrefix(r.URL.Path, "/identity") {
		if status := c.authorize(r.Header.Get("X-Auth-Token")); status != http.StatusOK {
			fail(w, status, "the token was not accepted")
			return
		}
	}
	c.mux.ServeHTTP(w, r)
}

// authorize checks a token, as the services of a cloud do before anything else.
func (c *Cloud) authorize(token string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch expires, ok := c.tokens[token]; {
	case !ok || !time.Now().Before(expires):
		return http.StatusUnauthorized
	case c.down && !c.validated[token]:
		return http.StatusServiceUnavailable
	}
	c.validated[token] = true
	return http.StatusOK
}

// reply sends a value as JSON.
func reply(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(value)
}

// fail sends an error in the form that most services use.
func fail(w http.ResponseWriter, status int, message string) {
	reply(w, status, map[string]any{"error": map[string]any{"code": status, "message": message}})
}
