package phrase

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word quotes text, if necessary, so that a shell reads it as one word. The result has neither
// control characters nor backquotes, which enclose the commands in kith's messages.
func Word(text string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-./:@+,", r)
	}
	needsEscape := func(r rune) bool { return r == '`' || r == utf8.RuneError || !unicode.IsPrint(r) }

	switch {
	case text != "" && !strings.ContainsFunc(text, special):
		return text
	case !strings.ContainsFunc(text, needsEscape):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}

	var escaped strings.Builder
	for _, b := range []byte(text) {
		if b >= utf8.RuneSelf || special(rune(b)) {
			fmt.Fprintf(&escaped, `\%03o`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// Operands returns texts as the arguments that follow the flags of a command: each as a [Word], and
// after "--" if one looks like a flag.
func Operands(texts ...string) string {
	var words []string
	if slices.ContainsFunc(texts, func(text string) bool { return strings.HasPrefix(text, "-") }) {
		words = []string{"--"}
	}
	for _, text := range texts {
		words = append(words, Word(text))
	}
	return strings.Join(words, " ")
}
