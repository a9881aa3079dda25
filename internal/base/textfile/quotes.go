package textfile

import (
	"errors"
	"strings"
)

// ErrQuoted is the cause of an error about a setting for which [IsQuoted] is true.
var ErrQuoted = errors.New("the value is in quotes: remove them (docker's --env-file, for example, keeps them)")

// IsQuoted reports whether a setting begins with a quote, as it does if no shell has removed its
// quotes. Use it to explain why the setting does not work.
func IsQuoted(value string) bool {
	value = strings.TrimLeft(Trim(value), `\`)
	return value != "" && strings.ContainsRune("\"'`", rune(value[0]))
}
