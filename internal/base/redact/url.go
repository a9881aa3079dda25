package redact

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/kith-go/kith/internal/base/textfile"
)

var (
	scheme   = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	hostPort = regexp.MustCompile(`^(\[[\w:.%]*\]|[\w.-]*)(:\d{0,5})?$`)

	// qualifiedHost matches text that begins with a host and not a user name, so that a later "@"
	// is part of the path.
	qualifiedHost = regexp.MustCompile(`^([\w-]+(\.[\w-]+)+|localhost|\[[\w:.%]+\])(:\d{1,5})?/`)
)

// URL returns a URL or an address without user, password, query and fragment. The text need not be
// well-formed: a password may contain any character, and a part that cannot be a host is hidden too.
func URL(text string) string {
	prefix := scheme.FindString(text)
	rest := text[len(prefix):]

	if at := strings.LastIndexByte(rest, '@'); at >= 0 && !qualifiedHost.MatchString(rest) {
		if strings.ContainsAny(rest[:at], "?#") {
			return prefix + Mask // the "@" ends a password or is in a query
		}
		prefix, rest = prefix+Mask+"@", rest[at+1:]
	}

	suffix := ""
	if at := strings.IndexAny(rest, "?#&;, "); at >= 0 {
		rest, suffix = rest[:at], rest[at:at+1]+Mask
	}

	host, _, _ := strings.Cut(rest, "/")
	if !hostPort.MatchString(host) || prefix == "" && looksRandom(rest) {
		return prefix + Mask // such as "user:password" without a host
	}
	return hideKeys(prefix + rest + suffix)
}

// ParseURL is [url.Parse] with errors that name the cause but quote no part of text.
func ParseURL(text string) (*url.URL, error) {
	const escape = "in a user name or password, percent-encode characters such as / ? # @ % and space"

	if textfile.IsQuoted(text) {
		return nil, textfile.ErrQuoted
	}

	u, err := url.Parse(text)
	if err == nil {
		// In "redis://:/abc@host" the parser treats the password as a path.
		if u.User == nil && strings.HasSuffix(u.Host, ":") && strings.Contains(text, "@") {
			return nil, errors.New("the URL is malformed: " + escape)
		}
		return u, nil
	}

	_, badEscape := errors.AsType[url.EscapeError](err)
	switch confusable := textfile.Confusable(text); {
	case text != strings.TrimSpace(text):
		return nil, errors.New("the URL begins or ends with white space")
	case confusable != "":
		return nil, errors.New("the URL contains " + confusable)
	case !scheme.MatchString(text):
		return nil, errors.New("the URL does not begin with a scheme and ://")
	case strings.Contains(text, "@"):
		return nil, errors.New("the URL is malformed: " + escape)
	case badEscape:
		return nil, errors.New("the URL has an invalid escape: write % as %25")
	}
	return nil, errors.New("the URL has an invalid host or port")
}
