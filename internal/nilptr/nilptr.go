// Package nilptr handles nil pointers that programs pass in interface values. Such a value is not
// equal to nil, and most of its methods panic.
package nilptr

import (
	"fmt"
	"reflect"
	"slices"
)

// needReceiver lists the packages whose networks, listeners, transports and gatherers cannot work as
// nil pointers.
var needReceiver = []string{
	"net",
	"net/http",
	"github.com/kith-go/kith/kithtest/memnet",
	"github.com/prometheus/client_golang/prometheus",
}

// Clear returns nil if v, an optional setting of an interface type, holds a nil pointer that is known
// not to work, such as a nil *http.Transport. Otherwise it returns v: the methods of a program's own
// type may accept a nil receiver.
func Clear[T any](v T) T {
	t := reflect.TypeOf(v)
	if isNil(v) && t.Kind() == reflect.Pointer && slices.Contains(needReceiver, t.Elem().PkgPath()) {
		var none T
		return none
	}
	return v
}

// Call runs fn, which calls a method of v. If v holds a nil pointer or a nil function, and fn panics,
// Call returns an error. Other panics pass through.
func Call(v any, fn func()) (err error) {
	if isNil(v) {
		defer func() {
			if recover() != nil {
				err = fmt.Errorf("a nil %T", v)
			}
		}()
	}
	fn()
	return nil
}

func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return (value.Kind() == reflect.Pointer || value.Kind() == reflect.Func) && value.IsNil()
}
