package rules

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var checkPins = flag.Bool("pins", false, "check the pins of the nested modules")

// A program that imports only a nested module gets the commit of kith that the module requires. A
// cluster refuses that program if the commit lacks the cluster's feature level.
func TestPinsHaveFeatureLevel(t *testing.T) {
	if !*checkPins {
		t.Skip(`only a commit that has landed can be pinned; use "make check-pins"`)
	}

	const (
		top         = "../.."
		featureFile = "internal/raft/state/feature.go"
		level       = `(?m)^const Feature = (\d+)`
	)
	find := func(pattern string, text []byte) string {
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("no match of %s in:\n%s", pattern, text)
		}
		return string(match[1])
	}
	read := func(path string) []byte {
		text, err := os.ReadFile(filepath.Join(top, path))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}

	want := find(level, read(featureFile))
	for dir := range strings.FieldsSeq(find(`(?m)^PINNED +:= (.*)`, read("Makefile"))) {
		// A tag, or the commit at the end of a pseudo-version.
		pin := find(`github.com/kith-go/kith (?:v\S*-)?(\S+)`, read(dir+"/go.mod"))
		pinned, err := exec.Command("git", "show", pin+":"+featureFile).Output()
		if err != nil {
			t.Fatalf("the git history lacks %s: use a full clone", pin)
		}
		if got := find(level, pinned); got != want {
			t.Errorf("%s requires a kith of feature level %s, and this one has %s: run make pin", dir, got, want)
		}
	}
}
