package sockerr_test

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// expect fails the test unless err is of this class and no other; "" stands for none.
func expect(t *testing.T, err error, class string) {
	t.Helper()
	for name, is := range map[string]func(error) bool{
		"InUse":       sockerr.InUse,
		"Refused":     sockerr.Refused,
		"Reset":       sockerr.Reset,
		"BrokenPipe":  sockerr.BrokenPipe,
		"Unreachable": sockerr.Unreachable,
		"Exhausted":   sockerr.Exhausted,
	} {
		if got := is(err); got != (name == class) {
			t.Errorf("%s(%v) = %t", name, err, got)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSimulatedErrors(t *testing.T) {
	for class, causes := range map[string][]error{
		"InUse":       {syscall.EADDRINUSE},
		"Refused":     {syscall.ECONNREFUSED},
		"Reset":       {syscall.ECONNRESET},
		"BrokenPipe":  {syscall.EPIPE},
		"Unreachable": {syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH},
		"Exhausted":   {syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL},
		"":            {io.EOF, net.ErrClosed, os.ErrDeadlineExceeded, syscall.EACCES},
	} {
		for _, cause := range causes {
			expect(t, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", cause)}, class)
			expect(t, errors.Join(syscall.EINVAL, cause), class)
		}
	}
	expect(t, nil, "")
}

func TestErrorsOfTCP(t *testing.T) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer ln.Close()
	address := ln.Addr().String()

	_, err = net.Listen("tcp", address)
	expect(t, err, "InUse")

	near, err := net.Dial("tcp", address)
	must(t, err)
	defer near.Close()
	far, err := ln.AcceptTCP()
	must(t, err)

	// The port of a connection has no listener, and no other test can be given it.
	_, err = net.Dial("tcp", near.LocalAddr().String())
	expect(t, err, "Refused")

	must(t, far.SetLinger(0))
	must(t, far.Close())
	wait.Until(t, "a write fails", func() bool {
		_, err = near.Write([]byte("x"))
		return err != nil
	})
	if !sockerr.Reset(err) && !sockerr.BrokenPipe(err) { // systems differ
		t.Errorf("a write to a closed connection: %v", err)
	}
}

func TestUDPPortInUse(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	defer conn.Close()

	_, err = net.ListenPacket("udp", conn.LocalAddr().String())
	expect(t, err, "InUse")
}

func TestPipeWithoutReader(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	defer w.Close()
	must(t, r.Close())

	_, err = w.WriteString("x")
	expect(t, err, "BrokenPipe")
}
