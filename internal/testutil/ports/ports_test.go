package ports

import (
	"math"
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// portVariable makes TestOtherProcess try to reserve the port that it names.
const portVariable = "KITH_TEST_RESERVED_PORT"

func TestPortsDiffer(t *testing.T) {
	seen := make(map[uint16]bool)
	for range 100 {
		port := Reserve(t)
		if seen[port] || seen[port+ControlOffset] {
			t.Fatalf("port %d or its control port was reserved twice", port)
		}
		seen[port], seen[port+ControlOffset] = true, true
	}
}

func TestOtherProcess(t *testing.T) {
	if port, err := strconv.Atoi(os.Getenv(portVariable)); err == nil {
		if _, err := reserve(uint16(port)); err == nil {
			t.Errorf("a second process reserved port %d", port)
		}
		return
	}

	other := process.Self("-test.run=^TestOtherProcess$")
	other.Env = append(os.Environ(), portVariable+"="+strconv.Itoa(int(Reserve(t))))
	process.Run(t, other)
}

func TestPortInUse(t *testing.T) {
	for _, offset := range []uint16{0, ControlOffset} {
		port := Reserve(t)
		listener, err := net.Listen("tcp", loopback(port+offset))
		if err != nil {
			t.Fatal(err)
		}

		if probe(port) == nil {
			t.Errorf("port %d counts as free with a listener on %s", port, listener.Addr())
		}
		listener.Close()
	}
}

// TestWhileProcessesStart checks that a port is free at once, although new processes inherit the
// sockets of this one for a moment.
func TestWhileProcessesStart(t *testing.T) {
	// Once in each program, package os tests the kernel with a process that ignores syscall.ForkLock.
	process.Run(t, process.Self("-test.run=^$"))
	for range 4 {
		process.Churn(t, math.MaxInt)
	}

	for range 200 {
		port, claim, err := Claim()
		if err != nil {
			t.Fatal(err)
		}
		listener, err := net.Listen("tcp", loopback(port))
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
		claim.Close()
	}
}
