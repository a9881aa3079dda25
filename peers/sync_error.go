package peers

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/textfile"
)

// statusError is an answer other than 200. Programs match its exact text, so it has no prefix.
type statusError struct {
	code    int
	status  string
	retryAt time.Time
	// outside is the origin that has answered after a redirect to another server, or "" if there was
	// no such redirect.
	outside  string
	withheld string // the credentials that this origin did not get, in words
	proxy    string // see proxyAdvice
}

func (e *statusError) Error() string {
	text := "could not synchronize peers: " + e.status
	if e.outside != "" {
		text += " (after a redirect to " + e.outside + ", without " + e.withheld + ")"
	}
	return text
}

// withAdvice extends the error for a status with the settings that can cause that status.
func withAdvice(err error, c credentials) error {
	e, ok := errors.AsType[*statusError](err)
	if !ok {
		return err
	}

	err = withProxy(err, e.proxy)
	if e.outside != "" {
		return err
	}
	return c.explain(err, e.code)
}

// proxyAdvice names the proxy that the environment sets for req, or returns "" if there is no proxy.
// It does not blame the proxy: a status alone does not show whether the proxy or the server has sent
// it.
func (f *fetcher) proxyAdvice(req *http.Request) string {
	if f.proxy == nil {
		return ""
	}
	proxy, _ := f.proxy(req)
	if proxy == nil {
		return ""
	}

	name := "the proxy " + proxy.Scheme + "://" + proxy.Host
	if strings.Contains(proxy.Path+proxy.RawQuery+proxy.Fragment, "@") { // the URL was misparsed, so its host is really part of the credentials
		name = "a proxy whose password needs percent-encoding"
	}
	return fmt.Sprintf("$%s_PROXY sends the request to %s: to bypass it, add %s to $NO_PROXY",
		strings.ToUpper(req.URL.Scheme), name, req.URL.Hostname())
}

// withProxy adds the result of proxyAdvice to err.
func withProxy(err error, advice string) error {
	if advice == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, advice)
}

// explain extends an error with the sources of the credentials, if credentials can cause its status.
func (c credentials) explain(err error, status int) error {
	denied := status == http.StatusUnauthorized || status == http.StatusForbidden
	// Some servers answer a request without credentials with 400, 404 or 422.
	if !denied && status != http.StatusBadRequest && status != http.StatusNotFound && status != http.StatusUnprocessableEntity {
		return err
	}

	var sent, advice []string
	for _, each := range []credential{c.key, c.token} {
		switch {
		case each.source == "" || each.value == "":
		case textfile.IsQuoted(each.value):
			return fmt.Errorf("%w; check %s: %w", err, each.source, textfile.ErrQuoted)
		default:
			sent = append(sent, each.source)
		}
	}

	anonymous := c.key.value == "" && c.token.value == ""
	if denied && len(sent) > 0 {
		advice = append(advice, "check the URL and "+strings.Join(sent, " and "))
	}
	if anonymous && c.key.source != "" {
		advice = append(advice, "if the server needs an API key, set "+c.key.source)
	}
	if (anonymous || denied) && c.token.value == "" && c.token.source != "" {
		advice = append(advice, "if the server needs a bearer token, set "+c.token.source)
	}

	if len(advice) == 0 {
		return err
	}
	return fmt.Errorf("%w (%s)", err, strings.Join(advice, "; "))
}
