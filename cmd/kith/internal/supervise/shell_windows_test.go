package supervise_test

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/internal/testutil/process"
)

func TestScriptsKeepTheirQuotes(t *testing.T) {
	const text = `"C:\Program Files" and "more"`
	if got := process.Run(t, supervise.ShellCommand(t.Context(), "echo "+text)); strings.TrimSpace(got) != text {
		t.Errorf("the script prints %s, want %s", got, text)
	}
}
