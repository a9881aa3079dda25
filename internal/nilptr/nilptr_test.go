package nilptr_test

import (
	"bytes"
	"net"
	"net/http"
	"testing"

	"github.com/kith-go/kith/internal/nilptr"
)

// optional stands for a type of a program, whose methods may accept a nil receiver.
type optional struct{ _ int }

func TestClear(t *testing.T) {
	for _, test := range []struct {
		value   any
		cleared bool
	}{
		{nil, true},
		{(*http.Transport)(nil), true},
		{(*net.UnixListener)(nil), true},
		{(*optional)(nil), false},
		{(func())(nil), false},
		{(*struct{})(nil), false},
		{new(http.Transport), false},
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
