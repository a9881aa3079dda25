// Package fields lets the scripts of tests set the fields of a struct.
package fields

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// Set applies words of the form Field=value, or Field for true. A field is a duration, an integer or a bool.
// It fails the test for any other word.
func Set[T any](t testing.TB, target *T, words ...string) {
	t.Helper()
	for _, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		if !hasValue {
			value = "true"
		}

		field := reflect.ValueOf(target).Elem().FieldByName(name)
		if !field.IsValid() {
			t.Fatalf("%T has no field %s", *target, name)
		}

		if d, ok := field.Addr().Interface().(*time.Duration); ok {
			*d = Duration(t, value)
		} else if _, err := fmt.Sscan(value, field.Addr().Interface()); err != nil {
			t.Fatalf("%s: %v", word, err)
		}
	}
}

// Duration parses a duration, or fails the test.
func Duration(t testing.TB, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}
