package mutation

import (
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

var (
	withBug    = flag.String("sample.with", "pass", "what TestSample does with a bug: pass, fail or hang")
	withoutBug = flag.String("sample.without", "pass", "what TestSample does without a bug")
)

// TestSample is the test that TestTimeoutNeedsControlRun runs in a child process.
func TestSample(t *testing.T) {
	action := *withoutBug
	if os.Getenv("KITH_MUTATION") != "" {
		action = *withBug
	}

	switch action {
	case "fail":
		t.Fail()
	case "hang":
		time.Sleep(time.Hour)
	}
}

func TestTimeoutNeedsControlRun(t *testing.T) {
	long.Test(t)
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		with, without string
		want          error
	}{
		{"pass", "pass", errNotCaught},
		{"fail", "pass", nil},
		{"hang", "pass", nil},
		{"hang", "hang", errControl},
	} {
		args := []string{"-test.run=^TestSample$", "-test.timeout=3s", "-sample.with", c.with, "-sample.without", c.without}
		if err := checkCaught(t, ".", binary, "sample", args); !errors.Is(err, c.want) {
			t.Errorf("%s with the bug, %s without: got %v, want %v", c.with, c.without, err, c.want)
		}
	}
}
