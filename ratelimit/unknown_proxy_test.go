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

// serveWith sends a request with a header in each line, such as "Accept: */*".
func serveWith(h http.Handler, remote, header string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), &http.Request{RemoteAddr: remote, Header: http.Header{}}
	for line := range strings.SplitSeq(header, "\n") {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	h.ServeHTTP(w, r)
	return w
}

func TestUnknownProxy(t *testing.T) {
	const (
		visitor   = "198.51.100.1"
		forwarded = "X-Forwarded-For: " + visitor
	)
	nginx := byAddress("127.0.0.1/32")
	anonymous := func(*http.Request) string { return "" }
	combined := func(r *http.Request) string { return "login/" + byAddress()(r) + "/ann" }

	inVirtualTime(t, func(s *site) {
		for name, tc := range map[string]struct {
			client         func(*http.Request) string
			remote, header string
			proxy          string // the networks in the error; "" if the request counts
		}{
			"no network":      {byAddress(), "10.0.2.7:80", forwarded, "10.0.2.7/32"},
			"another network": {byAddress("10.0.1.0/24"), "10.0.2.7:80", forwarded, "10.0.1.0/24 10.0.2.7/32"},
			"another header":  {byAddress("10.0.2.0/24"), "10.0.2.7:80", "X-Real-IP: " + visitor, "10.0.2.0/24"},
			"standard header": {byAddress(), "10.0.2.7:80", "Forwarded: for=" + visitor, "10.0.2.7/32"},
			"names itself":    {byAddress(), "10.0.2.7:80", "Forwarded: for=" + visitor + ";by=10.0.2.7", "10.0.2.7/32"},
			"invalid entry":   {byAddress(), "10.0.2.7:80", "X-Forwarded-For: unknown", "10.0.2.7/32"},
			"two local tiers": {byAddress(), "127.0.0.1:80", forwarded + ", 127.0.0.1", "127.0.0.1/32"},
			"mapped":          {byAddress(), "[::ffff:192.168.0.1]:80", forwarded, "192.168.0.1/32"},
			"IPv6 loopback":   {byAddress("127.0.0.0/8"), "[::1]:80", forwarded, "127.0.0.0/8 ::1/128"},
			"IPv6 private":    {byAddress(), "[fd00::7]:80", "X-Forwarded-For: fd00::8", "fd00::7/128"},
			"link-local":      {byAddress(), "169.254.1.1:80", forwarded, "169.254.1.1/32"},
			"shared space":    {byAddress(), "100.64.0.7:80", forwarded, "100.64.0.7/32"},
			"combined client": {combined, "10.0.2.7:80", forwarded, "10.0.2.7/32"},
			"socket":          {byAddress("10.0.2.0/24"), "@", forwarded, "10.0.2.0/24 127.0.0.1/32"},
			"trusted socket":  {byAddress("::1/128"), "@", "X-Real-IP: " + visitor, "::1/128 127.0.0.1/32"},

			"before nginx":        {nginx, "127.0.0.1:80", forwarded + ", 10.0.1.7", "127.0.0.1/32 10.0.1.7/32"},
			"before a socket":     {nginx, "@", forwarded + ", 10.0.1.7", "127.0.0.1/32 10.0.1.7/32"},
			"in its own line":     {nginx, "127.0.0.1:80", forwarded + "\nX-Forwarded-For: 10.0.1.7", "127.0.0.1/32 10.0.1.7/32"},
			"forged balancer":     {nginx, "127.0.0.1:80", "X-Forwarded-For: 10.0.1.7, " + visitor + ", 10.0.1.7", "127.0.0.1/32 10.0.1.7/32"},
			"hidden visitor":      {nginx, "127.0.0.1:80", "X-Forwarded-For: unknown, 10.0.1.7", "127.0.0.1/32 10.0.1.7/32"},
			"only X-Real-IP":      {nginx, "127.0.0.1:80", "X-Forwarded-For: 10.0.1.7\nX-Real-IP: " + visitor, "127.0.0.1/32 10.0.1.7/32"},
			"private forger":      {nginx, "127.0.0.1:80", "X-Forwarded-For: 10.9.0.2, 10.9.0.1", "127.0.0.1/32 10.9.0.1/32"},
			"both tiers listed":   {byAddress("127.0.0.1/32", "10.0.1.7/32"), "127.0.0.1:80", "X-Forwarded-For: 10.9.0.1, 10.0.1.7\nX-Real-IP: 10.0.1.7", ""},
			"repeated visitor":    {nginx, "127.0.0.1:80", "X-Forwarded-For: 10.9.0.1, 10.9.0.1\nX-Real-IP: 10.9.0.1", ""},
			"forger before nginx": {nginx, "127.0.0.1:80", "X-Forwarded-For: 10.0.1.7, 192.0.2.1", ""},

			"right network":         {byAddress("10.0.2.0/24"), "10.0.2.7:80", forwarded, ""},
			"right socket":          {byAddress("127.0.0.1/32"), "@", forwarded, ""},
			"no proxy":              {byAddress(), "10.0.2.7:80", "Accept: */*", ""},
			"the proxy's own check": {byAddress("10.0.2.0/24"), "10.0.2.7:80", "Accept: */*", ""},
			"socket without proxy":  {byAddress(), "@", "Accept: */*", ""},
			"public forger":         {byAddress(), "192.0.2.1:80", forwarded, ""},
			"forger behind NAT64":   {byAddress(), "[64:ff9b::10.0.2.7]:80", forwarded, ""},
			"private visitor":       {byAddress("10.0.2.0/24"), "10.0.2.7:80", "X-Forwarded-For: 10.9.0.1", ""},
			"local visitor":         {byAddress(), "127.0.0.1:80", "X-Forwarded-For: 127.0.0.1", ""},
			"copied from a header":  {byAddress(), "10.9.0.1", forwarded, ""},
			"copied with a port":    {byAddress(), "10.9.0.1:0", "X-Real-IP: 10.9.0.1", ""},
			"copied from the end":   {byAddress(), "10.9.0.1:80", forwarded + ", 10.9.0.1", ""},
			"copied from the start": {byAddress(), "10.9.0.1:80", "X-Forwarded-For: 10.9.0.1, junk", ""},
			"copied with quotes":    {byAddress(), "[fd00::8]:80", `Forwarded: for="[fd00::8]:80";proto=https`, ""},
			"by peer":               {ratelimit.ByPeer, "10.0.2.7:80", forwarded, ""},
			"limit for users":       {anonymous, "10.0.2.7:80", forwarded, ""},
		} {
			l, err := ratelimit.New(s.Node("alpha"), name, ratelimit.Limit{Calls: 1, Per: time.Minute, LocalFallback: true})
			s.check(err)

			before := len(s.log.proxyErrors())
			reply := serveWith(l.Middleware(tc.client)(http.NotFoundHandler()), tc.remote, tc.header)
			logged := strings.Join(s.log.proxyErrors()[before:], "")

			if tc.proxy == "" {
				if reply.Code != http.StatusNotFound || logged != "" {
					s.t.Errorf("%s: got %d, and the log has %q", name, reply.Code, logged)
				}
				continue
			}
			if reply.Code != http.StatusInternalServerError || reply.Body.String() != ratelimit.ErrUnknownProxy.Error()+"\n" {
				s.t.Errorf("%s: got %d %s", name, reply.Code, reply.Body)
			}
			networks := strings.ReplaceAll(tc.proxy, " ", `\"), netip.MustParsePrefix(\"`)
			if !strings.Contains(logged, `ratelimit.ByAddress(netip.MustParsePrefix(\"`+networks+`\"))`) {
				s.t.Errorf("%s: the log has %q, want the call for %s", name, logged, tc.proxy)
			}
		}

		if strings.Contains(s.log.String(), visitor) {
			s.t.Error("the log shows an address from a header")
		}
	})
}

func TestAllowRefusesUnknownProxy(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		r := &http.Request{RemoteAddr: "10.0.2.7:80", Header: http.Header{"X-Forwarded-For": {"198.51.100.1"}}}
		l := s.limiter("alpha", ratelimit.Limit{Calls: 1, Per: time.Hour})
		s.fails(l, byAddress()(r), ratelimit.ErrUnknownProxy)
		s.allows(l, "<unknown proxy >10.9.9.9<unknown proxy >", 0) // the name of a visitor
	})
}

// Many peers, and several uses of one limiter, share one bound.
func TestProxyErrorsAreBounded(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 1, Per: time.Hour})
		for i := range 250 {
			h := l.Middleware(byAddress())(http.NotFoundHandler())
			serveWith(h, fmt.Sprintf("10.0.2.%d:80", i%5), fmt.Sprint("X-Forwarded-For: 198.51.100.", i))
			time.Sleep(100 * time.Millisecond)
		}
		if got := s.log.proxyErrors(); len(got) != 3 {
			s.t.Errorf("25 s have caused the lines %q, want 3", got)
		}
	})
}
