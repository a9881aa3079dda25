// Package nilptr handles nil pointers that programs pass in interface values. Such a value is not
// equal to nil, and most of its methods panic.
package nilptr

import (
	"fmt"
	"reflect"
)

// Clear returns nil if v, an optional setting of an interface type, holds a nil pointer or a nil
// function. Otherwise it returns v. A nil pointer to a type without fields is kept, because its
// methods need no receiver.
func Clear[T any](v T) T {
	if isNil(v) {
		if t := reflect.TypeOf(v); t.Kind() == reflect.Func || t.Elem().Size() > 0 {
			var none T
			return none
		}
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
