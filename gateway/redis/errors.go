package redis

import (
	"regexp"
	"slices"
	"strings"
)

// arguments matches the part of an error in which Redis repeats an unknown command. For AUTH and
// HELLO, that includes the password.
var arguments = regexp.MustCompile(`(?s), with args beginning with:.*`)

// scriptPosition matches what Redis adds to the error of a command in a script.
var scriptPosition = regexp.MustCompile(`Error running script \(call to f_\w+\): (@user_script: ?\d+: )*| script: \w+, on @user_script:\d+\.`)

// wrappedCode matches the general code that Redis 6.2 puts before the error code of a command in a
// script.
var wrappedCode = regexp.MustCompile(`^ERR -?([A-Z]{3,} )`)

func withoutArguments(text string) string { return arguments.ReplaceAllString(text, "") }

// errorText returns the text of an error of Redis in one line, without passwords and details of scripts.
func errorText(err error) string {
	text := scriptPosition.ReplaceAllString(withoutArguments(err.Error()), "")
	text = wrappedCode.ReplaceAllString(text, "$1")
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
}

// explain returns the text of an error of Redis, with a remedy if there is one.
func (t *target) explain(err error) string {
	text := errorText(err)
	if remedy := t.remedy(strings.ToLower(strings.ReplaceAll(text, "`", "'"))); remedy != "" {
		return text + " (" + remedy + ")"
	}
	return text
}

// remedy recognizes errors by their text in lower case, because their codes differ between versions.
func (t *target) remedy(text string) string {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}

	switch {
	case has("in cluster mode", "crossslot", "clusterdown"), strings.HasPrefix(text, "moved "):
		return noCluster
	case has("unknown command 'select'", "unknown command 'evalsha'"):
		return "if this is a Sentinel, add ?master_name=NAME to the URL"
	case has("unknown command 'sentinel'"):
		return "with master_name, the URL must name a Sentinel"
	case has("unknown command 'lmove'", "unknown redis command called from"):
		return "Redis 6.2 or later is required"
	case has("noperm", "acl failure", "the user executing the script"):
		return "give the user the access list in docs/redis.md"
	case has("noauth"):
		return "put the password into the URL, after a colon and before the host"
	case has("readonly") && t.sentinel == nil:
		return "the server is a replica: name the primary, or use Sentinel"
	case has("tls: certificate required", "tls: unknown certificate authority", "tls: bad certificate", "tls: expired certificate"):
		return "Redis requires a valid client certificate"
	case has("signed by unknown authority"):
		return "configure the CA certificate of the server"
	case has("connection reset", "broken pipe", "eof") && t.tls == nil:
		return "if the server expects TLS, use rediss://"
	case has("connection reset", "broken pipe") && t.tls != nil:
		return "Redis may require a valid client certificate"
	case has("does not look like a tls handshake", "context deadline exceeded") && t.tls != nil:
		return "if the server does not use TLS, use redis://"
	}
	return ""
}
