package textfile

import (
	"bytes"
	"fmt"
	"iter"
	"strings"
	"unicode"
)

// Trim removes space around s, including no-break spaces, zero-width characters and byte order marks.
func Trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || isInvisible(r) })
}

// Lines yields each line of a decoded text that is not blank, after [Trim], with its number from 1.
func Lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for raw := range bytes.Lines(text) {
			number++
			if line := Trim(string(raw)); line != "" && !yield(number, line) {
				return
			}
		}
	}
}

// Confusable describes the first character of s that word processors and web pages put in place of
// an ASCII character, or that is invisible: for example "a typographic quote (U+201C)". It returns
// "" if there is none. Use it to explain why s failed to parse.
func Confusable(s string) string {
	for _, r := range s {
		if name := confusable(r); name != "" {
			return name
		}
	}
	return ""
}

func confusable(r rune) string {
	var name string
	switch {
	case r == '\t', r == '\n', r >= ' ' && r <= '~':
		return ""
	case r >= '\u2018' && r <= '\u201f', strings.ContainsRune("«»‹›′″´", r):
		name = "a typographic quote"
	case r >= '\u2010' && r <= '\u2015', r == '\u2212':
		name = "a typographic dash"
	case r == '\u2026':
		name = "a typographic ellipsis"
	case r == '\u00a0', r == '\u2007', r == '\u202f':
		name = "a no-break space"
	case r == '\ufeff':
		name = "a byte order mark"
	case unicode.IsControl(r):
		name = "a control character"
	case unicode.IsSpace(r):
		name = "a typographic space"
	case isInvisible(r):
		name = "an invisible character"
	case r >= '\uff01' && r <= '\uff5e':
		name = "a full-width character"
	default:
		return ""
	}
	return fmt.Sprintf("%s (%U)", name, r)
}

// isInvisible reports whether r is a format character, such as a zero-width space or a soft hyphen.
func isInvisible(r rune) bool { return unicode.Is(unicode.Cf, r) }
