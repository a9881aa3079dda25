package supervise

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// In a container without an init, kith is process 1, and the kernel makes it the parent of every
// orphan. An orphan stays a zombie until kith waits for it. Orphans become children of the main
// thread, while a process that kith starts belongs to the thread that has started it. So the main
// thread does nothing but wait for its children, and cannot take an exit code that os/exec waits for.

func init() {
	if os.Getpid() == 1 {
		runtime.LockOSThread() // main stays on the main thread
	}
}

// Main runs program and ends the process with its exit code. If this is process 1, Main also reaps
// orphans while program runs. Call it from the goroutine of main.
func Main(program func() int) {
	if os.Getpid() != 1 {
		os.Exit(program())
	}

	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() { os.Exit(program()) }()

	for range ended {
		reapOrphans()
	}
}

// reapOrphans waits for all children of this thread that have ended. It does not block.
func reapOrphans() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG|syscall.WNOTHREAD, nil)
		if err != syscall.EINTR && pid <= 0 {
			return
		}
	}
}

// dieWithParent makes a process die with the thread that starts it.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
