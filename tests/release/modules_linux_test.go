package release

import "testing"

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
