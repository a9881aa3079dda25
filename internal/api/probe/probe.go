// Package probe keeps a program's errors out of /readyz, which needs no token. Such an error can
// quote a key or a value.
package probe

import "errors"

// Text is an error of kith's own checks. It has no text of the program, so everybody may see it.
type Text string

// Error returns the text.
func (t Text) Error() string { return string(t) }

// CheckError is the failure of a readiness check.
type CheckError struct {
	// Name is the name of the check.
	Name string
	// Err is the check's result.
	Err error
}

// Error returns the name and the cause.
func (e *CheckError) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns e.Err.
func (e *CheckError) Unwrap() error { return e.Err }

// Failures describes the failed checks in err for a caller without a token: by their names, and
// their cause if that is a [Text].
func Failures(err error) (all []string) {
	switch err := err.(type) {
	case *CheckError:
		if text, ok := errors.AsType[Text](err.Err); ok {
			return []string{err.Name + ": " + string(text)}
		}
		return []string{err.Name + ": its check fails, and kith status has the error"}
	case interface{ Unwrap() error }:
		return Failures(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range err.Unwrap() {
			all = append(all, Failures(part)...)
		}
	}
	return all
}
