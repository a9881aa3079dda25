//go:build (amd64 || arm64) && !go1.27 && !race && !asan && !msan

package disk

import (
	"syscall"
	_ "unsafe" // for linkname
)

// enterKernel tells the scheduler that the goroutine is in a system call until exitKernel. The
// runtime keeps both functions available to other packages (go.dev/issue/67401).
//
//go:linkname enterKernel runtime.entersyscall
func enterKernel()

//go:linkname exitKernel runtime.exitsyscall
func exitKernel()

// kernelCall makes a system call between enterKernel and exitKernel.
//
//go:nosplit
func kernelCall(trap, a1, a2, a3, a4 uintptr) (uintptr, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(trap, a1, a2, a3, a4, 0, 0)
	return n, errno
}
