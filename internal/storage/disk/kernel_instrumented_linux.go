//go:build (amd64 || arm64) && !go1.27 && (race || asan || msan)

package disk

import "syscall"

// Instrumented code needs a processor, so here the thread makes ordinary system calls.

func enterKernel() {}

func exitKernel() {}

func kernelCall(trap, a1, a2, a3, a4 uintptr) (uintptr, syscall.Errno) {
	n, _, errno := syscall.Syscall6(trap, a1, a2, a3, a4, 0, 0)
	return n, errno
}
