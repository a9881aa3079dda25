package peers

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// wholeNumber matches a valid JSON value such as 7, 7.0, "7" or "7.0". Terraform writes strings for the values
// of a map(string), and PowerShell writes 7.0 for a computed number. A leading 0 is not matched, because it
// may mean octal.
var wholeNumber = regexp.MustCompile(`^"?(0|[1-9]\d*)(\.0+)?"?$`)

// plainNumber returns only the digits of a whole number if target is an integer field, and raw otherwise.
func plainNumber(raw []byte, target any) []byte {
	if isInteger(target) {
		if parts := wholeNumber.FindSubmatch(raw); parts != nil {
			return parts[1]
		}
	}
	return raw
}

// notationHint says how to correct a number whose only fault is its notation. It returns "" for
// other values.
func notationHint(raw []byte, target any) string {
	number, err := strconv.ParseFloat(strings.Trim(string(raw), `" `), 64)
	_, wantString := target.(*string)

	switch {
	case err != nil:
		return ""
	case wantString:
		return "put it in quotes"
	case !isInteger(target) || number < 1 || number != math.Trunc(number):
		return ""
	case raw[0] == '"':
		return "write only its digits, without a leading 0"
	case bytes.ContainsAny(raw, "eE"):
		return "write it without a decimal point or exponent"
	}
	return ""
}

func isInteger(target any) bool {
	switch target.(type) {
	case *uint16, *uint32:
		return true
	}
	return false
}
