package ratelimit_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/ratelimit"
)

// serveWith sends a request with one header, such as "Via: 1.1 edge", and returns the status.
func serveWith(h http.Handler, remote, header string) int {
	w, r := httptest.NewRecorder(), &http.Request{RemoteAddr: remote, Header: http.Header{}}
	name, value, _ := strings.Cut(header, ": ")
	r.Header.Set(name, value)
	h.ServeHTTP(w, r)
	return w.Code
}

func TestProxyWarning(t *testing.T) {
	const (
		visitor   = "198.51.100.1"
		forwarded = "X-Forwarded-For: " + visitor
	)
	anonymous := func(*http.Request) string { return "" }
	wrapped := func(r *http.Request) string { return byAddress()(r) }

	inVirtualTime(t, func(s *site) {
		for name, tc := range map[string]struct {
			client         func(*http.Request) string
			remote, header string
			proxy          string // in the warning; "" if there must be none
		}{
			"no network":        {byAddress(), "10.0.2.7:80", forwarded, "10.0.2.7"},
			"another network":   {byAddress("10.0.1.0/24"), "10.0.2.7:80", forwarded, "10.0.2.7"},
			"another header":    {byAddress("10.0.2.0/24"), "10.0.2.7:80", "X-Real-IP: " + visitor, "10.0.2.7"},
			"standard header":   {byAddress("10.0.2.0/24"), "10.0.2.7:80", "Forwarded: for=" + visitor, "10.0.2.7"},
			"only the scheme":   {byAddress("10.0.2.0/24"), "10.0.2.7:80", "X-Forwarded-Proto: https", "10.0.2.7"},
			"invalid entry":     {byAddress("10.0.2.0/24"), "10.0.2.7:80", forwarded + ", unknown", "10.0.2.7"},
			"two local tiers":   {byAddress(), "127.0.0.1:80", forwarded + ", 127.0.0.1", "127.0.0.1"},
			"proxy as the host": {byAddress(), "10.0.2.7:80", "X-Forwarded-Host: 10.0.2.7", "10.0.2.7"},
			"mapped":            {byAddress(), "[::ffff:192.168.0.1]:80", forwarded, "192.168.0.1"},
			"IPv6 loopback":     {byAddress("127.0.0.0/8"), "[::1]:80", forwarded, "::1"},
			"IPv6 private":      {byAddress(), "[fd00::7]:80", forwarded, "fd00::7"},
			"link-local":        {byAddress(), "169.254.1.1:80", forwarded, "169.254.1.1"},
			"shared space":      {byAddress(), "100.64.0.7:80", forwarded, "100.64.0.7"},
			"wrapped function":  {wrapped, "10.0.2.7:80", forwarded, "10.0.2.7"},
			"socket":            {byAddress("10.0.2.0/24"), "@", forwarded, `"Unix socket"`},
			"trusted socket":    {byAddress("::1/128"), "@", "X-Real-IP: " + visitor, `"Unix socket"`},

			"right network":         {byAddress("10.0.2.0/24"), "10.0.2.7:80", forwarded, ""},
			"right socket":          {byAddress("127.0.0.1/32"), "@", forwarded, ""},
			"no proxy":              {byAddress(), "10.0.2.7:80", "Accept: */*", ""},
			"socket without proxy":  {byAddress(), "@", "Accept: */*", ""},
			"public forger":         {byAddress(), "192.0.2.1:80", forwarded, ""},
			"forger behind NAT64":   {byAddress(), "[64:ff9b::10.0.2.7]:80", forwarded, ""},
			"private visitor":       {byAddress("10.0.2.0/24"), "10.0.2.7:80", "X-Forwarded-For: 10.9.0.1", ""},
			"local visitor":         {byAddress("127.0.0.0/8"), "127.0.0.1:80", "X-Forwarded-For: 127.0.0.1", ""},
			"local forger":          {byAddress("127.0.0.0/8"), "127.0.0.1:80", forwarded + ", junk, 127.0.0.1, 127.0.0.2", ""},
			"visitor in the /64":    {byAddress("fd00::7/128"), "[fd00::7]:80", forwarded + ", fd00::8", ""},
			"copied from a header":  {byAddress(), "10.9.0.1", "X-Real-IP: 10.9.0.1", ""},
			"copied with a port":    {byAddress(), "10.9.0.1:0", "X-Real-IP: 10.9.0.1", ""},
			"copied from the end":   {byAddress(), "10.9.0.1:80", forwarded + ", 10.9.0.1", ""},
			"copied from the start": {byAddress(), "10.9.0.1:80", "X-Forwarded-For: 10.9.0.1, junk", ""},
			"limit for users":       {anonymous, "10.0.2.7:80", forwarded, ""},
			"users behind a socket": {anonymous, "@", forwarded, ""},
		} {
			l, err := ratelimit.New(s.Node("alpha"), name, ratelimit.Limit{Calls: 1, Per: time.Minute})
			s.check(err)
			h := l.Middleware(tc.client)(http.NotFoundHandler())

			before := len(s.log.proxyWarnings())
			if serveWith(h, tc.remote, tc.header); len(s.log.proxyWarnings()) != before {
				s.t.Errorf("%s: an allowed request has caused a warning", name)
			}
			if status := serveWith(h, tc.remote, tc.header); status != http.StatusTooManyRequests {
				s.t.Errorf("%s: the second request got %d", name, status)
			}

			got := strings.Join(s.log.proxyWarnings()[before:], "")
			isRight := strings.Contains(got, " proxy="+tc.proxy+" ") && strings.Contains(got, "ByAddress") &&
				strings.Contains(got, "X-Forwarded-For")
			if tc.proxy == "" && got != "" || tc.proxy != "" && !isRight {
				s.t.Errorf("%s: the warning is %q, want one about %q", name, got, tc.proxy)
			}
		}

		if strings.Contains(s.log.String(), visitor) {
			s.t.Error("the log shows an address from a header")
		}
	})
}

// Many peers, and several uses of one limiter, share one bound.
func TestProxyWarningIsBounded(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 1, Per: time.Hour})
		for i := range 250 {
			h := l.Middleware(byAddress())(http.NotFoundHandler())
			serveWith(h, fmt.Sprintf("10.0.2.%d:80", i%5), fmt.Sprint("X-Forwarded-For: 198.51.100.", i))
			time.Sleep(100 * time.Millisecond)
		}
		if got := s.log.proxyWarnings(); len(got) != 3 {
			s.t.Errorf("25 s have caused the warnings %q, want 3", got)
		}
	})
}
