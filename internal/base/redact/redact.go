// Package redact keeps secrets out of errors and logs, including secrets that were given in the
// wrong place or inside a malformed URL.
//
// Cluster keys and the credentials in URLs have a known form, so [Text] and [Error] find them in
// any message. Tokens have no known form, so [Value] and [SecretPath] guess from the appearance of
// a single input. All functions are safe for concurrent use.
package redact

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Mask replaces a secret.
const Mask = "xxxxx"

var (
	wholeKey = regexp.MustCompile(`kith1-[\w-]{48}`)

	// clusterKey also matches a key that was cut off, but not a name such as "kith1-eu-west".
	clusterKey = regexp.MustCompile(`kith1-[\w-]{16,}`)

	// urlInText also matches a URL that was treated as a path and lost a slash.
	urlInText = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*:(//[^\s"]*[@?#]|/[^\s"/]*:[^\s"]*@)[^\s"]*[^\s":,;.)]`)

	uuid      = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	base64    = regexp.MustCompile(`^[\w+/-]{20,}={0,2}$`)
	longWord  = regexp.MustCompile(`[[:alnum:]]{16,}`)
	extension = regexp.MustCompile(`\.[a-z]{2,5}$`)
)

// Text returns a message without cluster keys, and with each URL as [URL] returns it.
func Text(message string) string {
	return hideKeys(urlInText.ReplaceAllStringFunc(message, URL))
}

// HasKey reports whether s contains text in the form of a whole cluster key.
func HasKey(s string) bool { return wholeKey.MatchString(s) }

func hideKeys(s string) string {
	return clusterKey.ReplaceAllStringFunc(s, func(match string) string {
		if !strings.ContainsFunc(match, unicode.IsUpper) {
			return match // a long name: keys have both cases
		}
		return "kith1-" + Mask
	})
}

// Replace replaces each occurrence of secret in message with the string shown, even where the verb
// %q has escaped the secret.
func Replace(message, secret, shown string) string {
	if secret == "" || secret == shown {
		return message
	}

	quoted := strconv.Quote(secret)
	return strings.NewReplacer(quoted[1:len(quoted)-1], shown, secret, shown).Replace(message)
}

// Error returns err with a message that has passed through [Text] and contains none of the secrets.
// The result wraps err, whose own message is unchanged. It returns err itself if err is nil or has
// nothing to hide.
func Error(err error, secrets ...string) error {
	if err == nil {
		return nil
	}

	message := err.Error()
	for _, secret := range secrets {
		message = Replace(message, secret, Mask)
	}
	return withMessage(err, Text(message))
}

// Input is like [Error] for an error that may quote inputs: it shows them as [Value] returns them.
func Input(err error, inputs ...string) error {
	if err == nil {
		return nil
	}

	message := err.Error()
	for _, input := range inputs {
		message = Replace(message, input, Value(input))
	}
	return withMessage(err, Text(message))
}

func withMessage(err error, message string) error {
	if message == err.Error() {
		return err
	}
	return &redactedError{message, err}
}

type redactedError struct {
	message string
	cause   error
}

func (e *redactedError) Error() string { return e.message }

func (e *redactedError) Unwrap() error { return e.cause }

// Value returns an input, such as an address or the value of a flag, in a form that is safe to show
// in a message. An input that looks like a generated token becomes [Mask], unless a file has that
// name.
func Value(input string) string {
	switch {
	case strings.Contains(input, "://"), strings.Contains(input, ":") && strings.Contains(input, "@"):
		return URL(input)
	case hideKeys(input) != input:
		return hideKeys(input)
	case looksRandom(input) && !startsInDirectory(input):
		return Mask
	}
	return input
}

// SecretPath returns the path of a file that holds a secret, in a form that is safe to show in a
// message. Users often give the secret itself instead, so it returns [Mask] unless path clearly is
// the name of a file.
func SecretPath(path string) string {
	const longestPlainName = 10 // such as "token" or "api-key"

	plainName := len(path) <= longestPlainName && strings.Trim(path, "abcdefghijklmnopqrstuvwxyz-_") == ""
	if plainName || startsInDirectory(path) || extension.MatchString(path) {
		return Value(path)
	}
	return Mask
}

// startsInDirectory reports whether path exists, or its first element is a directory that exists.
// It inspects the file system.
func startsInDirectory(path string) bool {
	if _, err := os.Lstat(path); err == nil {
		return true
	}

	slashed := filepath.ToSlash(path)
	first, _, nested := strings.Cut(strings.TrimLeft(slashed, "/"), "/")
	if !nested {
		return false
	}
	if strings.HasPrefix(slashed, "/") {
		first = "/" + first
	}
	info, err := os.Stat(first)
	return first == "~" || err == nil && info.IsDir()
}

// looksRandom reports whether s looks like the output of a generator of tokens or keys.
func looksRandom(s string) bool {
	s = strings.TrimSpace(s)
	has := func(s string, class func(rune) bool) bool { return strings.ContainsFunc(s, class) }

	switch {
	case uuid.MatchString(s), strings.Contains(s, "PRIVATE KEY-----"):
		return true
	case extension.MatchString(strings.TrimRight(s, ":0123456789")):
		return false // a file name or a host name
	case base64.MatchString(s) && has(s, unicode.IsUpper) && has(s, unicode.IsLower):
		return true
	}

	for _, word := range longWord.FindAllString(s, -1) {
		if has(word, unicode.IsUpper) || has(word, unicode.IsDigit) && has(word, unicode.IsLetter) {
			return true
		}
	}
	return false
}
