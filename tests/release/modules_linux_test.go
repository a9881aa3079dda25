package release

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	feature = "internal/raft/state/feature.go"
	require = "require github.com/kith-go/kith v0.0.0-20270102154044-"
)

func TestPinIsMinimum(t *testing.T) {
	const checkPins = ".ci/check-pins main side"
	r := newRepository(t)
	r.write(feature, "const Feature = 5")
	pin := r.commit("node.go", `const Version = "0.10.0-dev"`)
	r.commit("side/go.mod", require+pin)

	r.commit("start.go", "a later fix")
	r.run(0, checkPins)
	r.run(1, ".ci/check-pins "+pin+"^ side", "is not on")

	r.commit("node.go", `const Version = "0.11.0-dev"`)
	r.run(0, checkPins)

	r.commit(feature, "const Feature = 6")
	r.run(1, checkPins, "Feature is 5 instead of 6")
	r.commit("node.go", `const Version = "0.10.0"`)
	r.run(1, checkPins, `Version is "0.10.0-dev" instead of "0.10.0"`)
	r.commit("node.go", "moved")
	r.run(1, checkPins, "node.go lacks the constant Version")
}

func TestTags(t *testing.T) {
	const tags, list = ".ci/tags contrib/side", "git tag --format='%(refname:short)=%(objectname:short=8)'"
	r := newRepository(t)
	old := r.commit("go.mod", "root")
	earlier := "\n\n## 0.9.0\n\nThis release is commit " + old + ".\n\n## 0.1.0"

	r.write(feature, "const Feature = 6")
	r.write("node.go", `const Version = "0.10.0-dev"`)
	r.commit("contrib/side/go.mod", require+r.commit("CHANGELOG.md", "## 0.10.0-dev"+earlier))
	r.run(0, tags, "skipping 0.1.0")
	r.prints(list, "v0.9.0="+old)

	r.commit("node.go", `const Version = "0.10.0"`)
	r.run(1, tags, "no section for 0.10.0")
	pin := r.commit("CHANGELOG.md", "## 0.10.0"+earlier)
	r.run(1, tags, "run make pin", "no tag was created")

	r.write("contrib/side/go.mod", require+pin)
	r.commit("CHANGELOG.md", "## 0.10.0"+earlier+"\n\nThis release is commit 0123456789ab.")
	r.run(1, tags, "the history lacks 0123456789ab")
	r.prints(list, "v0.9.0="+old)

	head := r.commit("CHANGELOG.md", "## 0.10.0"+earlier)
	r.run(0, tags+" && "+tags)
	r.commit("start.go", "a later fix")
	r.run(1, tags, "v0.10.0 is "+head)
	r.prints(list, "contrib/side/v0.10.0="+head+" v0.10.0="+head+" v0.9.0="+old)
}

func TestNestedTagsRequireRootTag(t *testing.T) {
	const tags, list = ".ci/tags contrib/side", "git tag --format='%(refname:short)=%(objectname)'"
	r := newRepository(t)
	r.write("go.mod", "root")
	r.write(feature, "const Feature = 6")
	old := r.commit("contrib/side/go.mod", require+"0123456789ab")
	earlier := "\n\n## 0.11.0\n\nThis release is commit " + old + "."

	r.write("node.go", `const Version = "0.12.0"`)
	release := r.commit("contrib/side/go.mod", require+r.commit("CHANGELOG.md", "## 0.12.0"+earlier))
	r.run(0, tags)

	r.prints("git log --no-walk=unsorted --format=%h --abbrev=8 v0.12.0 contrib/side/v0.11.0", release+" "+old)
	r.prints("git rev-parse --short=8 contrib/side/v0.12.0^", release)
	r.prints("git diff --name-only v0.12.0 contrib/side/v0.12.0", "contrib/side/go.mod")
	r.prints("git show contrib/side/v0.12.0:contrib/side/go.mod", "require github.com/kith-go/kith v0.12.0")

	// Later commits of main must sort above the nested tags. A second run changes nothing.
	r.prints("git branch --format='%(refname:short)' --contains contrib/side/v0.12.0", "main")
	r.prints("git status --short; git diff v0.12.0 HEAD", "")
	merged := r.run(0, "git rev-parse HEAD")
	r.run(0, tags)
	r.prints("git rev-parse HEAD", merged)

	// Another maintainer gets the same tags later.
	want := r.run(0, list)
	r.write("node.go", `const Version = "0.13.0-dev"`)
	r.commit("CHANGELOG.md", "## 0.13.0-dev\n\n## 0.12.0\n\nThis release is commit "+release+"."+earlier)
	r.run(0, "git tag | xargs git tag -d && git config user.name other && git config i18n.commitEncoding latin1")
	r.run(0, "TZ=Asia/Tokyo "+tags+" && "+tags)
	r.prints(list, want)
}

// Published tags must never move. Up to 0.11.0, all tags of a release are on its commit.
func TestEarlierTagsStay(t *testing.T) {
	r := newRepository(t)
	top, err := filepath.Abs("../..")
	r.must(err)
	if r.run(0, "git -C '"+top+"' rev-parse --is-shallow-repository || true") != "false" {
		t.Skip("the history of the repository is missing")
	}

	r.run(0, "git clone -q --no-tags --shared '"+top+"' clone && git -C clone checkout -q d499ae71")
	const list = "git -C clone tag --format='%(refname:short)=%(objectname)'"
	const tags = "clone/.ci/tags provider openstack contrib/otel contrib/certmagic contrib/grpc contrib/scs"

	r.run(0, tags)
	r.prints(list+" | wc -l", "50")
	want := r.run(0, list)

	r.run(0, "git -C clone tag | xargs git -C clone tag -d && cp .ci/tags clone/.ci && "+tags)
	r.prints(list, want)
}

func TestDistNeedsItsToolchain(t *testing.T) {
	r := newRepository(t)
	r.write("Makefile", "GO = go\ninclude .ci/release.mk")
	r.write("packaging/dist", "#!/bin/sh\necho built with $GOTOOLCHAIN")
	r.write(".ci/install", "#!/bin/sh")

	r.fake("go", "")
	r.run(0, "GOTOOLCHAIN=local make dist", "built with go1.")

	r.fake("go", `[ "$GOTOOLCHAIN" = local ]`)
	if output := r.run(2, "make dist", "RELEASE_GO=local"); strings.Contains(output, "built") {
		t.Errorf("make dist has continued: %s", output)
	}
	r.run(0, "make dist RELEASE_GO=local", "built with local")
}
