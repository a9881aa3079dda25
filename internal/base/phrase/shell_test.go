package phrase_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/testutil/need"
)

func TestShellReadsWord(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		need.Missing(t, "bash", "bash")
	}

	for _, text := range []string{"", "a b", "a$b", "it's", `"\`, "*", "~", "#a", "{a,b}", "a`true`1", "ü\n'", "\xff"} {
		word := phrase.Word(text)
		out, err := exec.CommandContext(t.Context(), "bash", "-c", "printf '<%s>' "+word+" end").Output()
		if err != nil || string(out) != "<"+text+"><end>" || strings.ContainsAny(word, "`\n") {
			t.Errorf("%q becomes %s, which the shell reads as %q; error %v", text, word, out, err)
		}
	}
}

func TestOperands(t *testing.T) {
	for text, want := range map[string]string{"jobs/a-1": "jobs/a-1", "a b": "'a b'", "-v": "-- -v"} {
		if got := phrase.Operands(text); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
