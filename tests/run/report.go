package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/testutil/long"
)

const rootModule = "github.com/kith-go/kith"

// event is a line of go test -json; see "go doc test2json".
type event struct {
	Action, Package, Test, Output string
}

// test names a test or, without a name, its package.
type test struct{ pkg, name string }

func (t test) dir() string {
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(t.pkg, rootModule), "/"), ".")
}

func (t test) String() string { return strings.TrimSpace(t.dir() + " " + t.name) }

// report turns events into the usual output of go test, and collects what was skipped.
type report struct {
	out     io.Writer
	output  map[test][]string   // of the tests and packages that have not ended
	skipped map[string][]string // by reason
	paused  map[test]bool       // parallel tests that wait for their turn
	failed  []string            // tests, and packages that have failed without one
	passed  int                 // tests, without their subtests
}

func newReport(out io.Writer) *report {
	return &report{
		out:     out,
		output:  make(map[test][]string),
		skipped: make(map[string][]string),
		paused:  make(map[test]bool),
	}
}

// read handles events until their end. It returns the top-level tests that were skipped as long,
// or have such a subtest.
func (r *report) read(events io.Reader) (left []test, err error) {
	for decoder := json.NewDecoder(events); ; {
		var e event
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return left, nil
		} else if err != nil {
			return nil, err
		}

		name, _, _ := strings.Cut(e.Test, "/")
		if t := (test{e.Package, name}); r.handle(e) && !slices.Contains(left, t) {
			left = append(left, t)
		}
	}
}

// handle reports whether e is the skip of a long test.
func (r *report) handle(e event) (isLong bool) {
	t := test{e.Package, e.Test}
	lines := r.output[t]

	switch {
	case e.Action == "build-output":
		io.WriteString(r.out, e.Output)
		return false
	case e.Action == "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			lines = append(lines, e.Output)
		}
		r.output[t] = lines
		return false
	case e.Action == "pause" || e.Action == "cont":
		r.paused[t] = e.Action == "pause"
		return false
	case e.Action == "fail" && e.Test == "":
		r.failPackage(t)
	case e.Action == "fail":
		r.failed = append(r.failed, t.String()+firstMessages(lines))
		r.print(lines)
	case e.Action == "pass" && e.Test == "":
		r.print(lines[max(len(lines)-1, 0):]) // "ok", the package and its time
	case e.Action == "pass" && !strings.Contains(e.Test, "/"):
		r.passed++
	case e.Action == "skip" && e.Test != "":
		isLong = r.skipTest(t, skipReason(lines))
	case e.Action != "pass" && e.Action != "skip":
		return false
	}

	// test2json can attribute a crash to the last test that has ended, also if that has passed.
	if e.Test != "" && e.Action != "fail" && findPanic(lines) != "" {
		pkg := test{pkg: e.Package}
		r.output[pkg] = append(r.output[pkg], lines...)
	}
	delete(r.output, t)
	return isLong
}

// failPackage prints the output of a package, and of its tests that a panic or the time limit has
// cut off.
func (r *report) failPackage(pkg test) {
	for t, lines := range r.output {
		if t.pkg == pkg.pkg && t != pkg {
			if !r.paused[t] {
				r.failed = append(r.failed, t.String()+" has not ended"+findPanic(lines))
			}
			r.print(lines)
			delete(r.output, t)
		}
	}
	r.failed = append(r.failed, pkg.String()+findPanic(r.output[pkg]))
	r.print(r.output[pkg])
}

// findPanic returns the first line of a panic in the output after a colon, "" if there is none.
func findPanic(lines []string) string {
	for _, line := range lines {
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			return ": " + strings.TrimSpace(line)
		}
	}
	return ""
}

// firstMessages returns a colon and the first messages of a test, or "" if it has logged nothing. They
// go into the summary, which is often all that is left of a long output.
func firstMessages(lines []string) string {
	var messages []string
	for _, line := range lines {
		if logLine.MatchString(line) {
			messages = append(messages, strings.TrimSpace(line))
		}
	}
	if len(messages) == 0 {
		return ""
	}
	return fmt.Sprintf(": %.600s", strings.Join(messages, " | "))
}

func (r *report) print(lines []string) { io.WriteString(r.out, strings.Join(lines, "")) }

func (r *report) skipTest(t test, reason string) (isLong bool) {
	if reason == long.Reason {
		return true
	}

	r.skip(reason, t.String())
	return false
}

// skip records that something was not tested.
func (r *report) skip(reason, what string) { r.skipped[reason] = append(r.skipped[reason], what) }

// logLine matches the first line of a message of t.Log or t.Skip.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// skipReason returns the last message in the output of a test.
func skipReason(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if match := logLine.FindStringSubmatch(line); match != nil {
			return match[1]
		}
	}
	return "no reason given"
}

// summarize prints what was skipped, and why. It ends with what has failed, because the output of
// that can be thousands of lines earlier.
func (r *report) summarize() {
	r.printSkipped()
	r.printFailed()
}

func (r *report) printFailed() {
	for _, what := range r.failed {
		fmt.Fprintln(r.out, "--- FAIL:", what)
	}
}

func (r *report) printSkipped() {
	if len(r.skipped) == 0 {
		fmt.Fprintln(r.out, "\nNothing was skipped.")
		return
	}

	fmt.Fprintln(r.out, "\nSkipped:")
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(r.out, "  %s\n", reason)
		for _, what := range r.skipped[reason] {
			fmt.Fprintf(r.out, "      %s\n", what)
		}
	}
}
