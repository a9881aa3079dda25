package nilptr_test

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/kith-go/kith/internal/nilptr"
)

func TestClear(t *testing.T) {
	for _, test := range []struct {
		value   any
		cleared bool
	}{
		{nil, true},
		{(*bytes.Buffer)(nil), true},
		{http.HandlerFunc(nil), true},
		{(*struct{})(nil), false},
		{new(bytes.Buffer), false},
		{0, false},
	} {
		if cleared := nilptr.Clear(test.value) == nil; cleared != test.cleared {
			t.Errorf("%#v: cleared is %v", test.value, cleared)
		}
	}
}

func TestCall(t *testing.T) {
	var none *bytes.Buffer
	if err := nilptr.Call(none, func() { _ = none.String() }); err != nil {
		t.Errorf("a method that accepts nil: %v", err)
	}
	if err := nilptr.Call(none, func() { none.Reset() }); err == nil || err.Error() != "a nil *bytes.Buffer" {
		t.Errorf("a method that needs its receiver: %v", err)
	}

	defer func() {
		if recover() == nil {
			t.Error("the panic of another value was hidden")
		}
	}()
	buffer := new(bytes.Buffer)
	_ = nilptr.Call(buffer, func() { buffer.Truncate(1) })
}
