package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
)

// watch runs a test binary for go test -json, and aborts it with a dump of its goroutines when no
// test or subtest has started or ended for the limit. The -timeout of go test would be much later,
// because it must cover all tests of a package.
func watch(limit time.Duration, binary string, args []string) error {
	hung := time.NewTimer(limit)
	out := &progressWriter{out: os.Stdout, progress: func() { hung.Reset(limit) }}

	cmd := exec.Command(binary, args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = new(syscall.SysProcAttr) // Ctrl-C also reaches its children
	cmd.WaitDelay = time.Minute                // for children that keep its output open
	p, err := process.Launch(cmd)
	if err != nil {
		return err
	}

	select {
	case <-p.Ended():
	case <-hung.C:
		fmt.Printf("\nfatal error: no test has started or ended for %v\n", limit)
		p.Abort()
	}
	return p.Wait()
}

// progressMarks matches the start or the end of a test in the output of -test.v=test2json, or of a
// -v that overrides it.
var progressMarks = regexp.MustCompile(`(?m)(\x16|^) *(=== RUN|=== CONT|--- )`)

// progressWriter copies the output of a test binary, and calls progress when a test starts or ends.
type progressWriter struct {
	out      io.Writer
	progress func()
}

func (w *progressWriter) Write(text []byte) (int, error) {
	if progressMarks.Match(text) {
		w.progress()
	}
	return w.out.Write(text)
}
