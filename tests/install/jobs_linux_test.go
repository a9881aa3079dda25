package install

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

// TestJobsProgram builds the program of docs/jobs.md outside the checkout, with kith from a clone,
// and deploys it on three machines.
func TestJobsProgram(t *testing.T) {
	long.Test(t)
	need.Program(t, "git", "git")
	need.Program(t, "curl", "curl")
	program := regexp.MustCompile("(?s)```go\n(package main.*?)```").FindStringSubmatch(readFile(t, checkout(t), "docs/jobs.md"))[1]

	for name, repository := range map[string]func(*testing.T) string{
		"with tags":    publishWithTags,
		"without tags": func(t *testing.T) string { repository, _ := publish(t); return repository },
	} {
		t.Run(name, func(t *testing.T) {
			guide, files := buildGuide(t)
			user := newShell(t, t.TempDir(), userEnv(t, repository(t), files)...)
			must(t, os.WriteFile(filepath.Join(user.dir, "main.go"), []byte(program), 0o644))
			user.run("go", "mod", "init", "example.com/shop")
			user.run("go", "get", module+"/cmd/kith")
			user.run("go", "build", "-o", files, ".", module+"/cmd/kith")

			s := newSite(t, files)
			s.follow(guide, "2. Install it", "A file in /etc", "4. Start")
			s.checkCluster()

			for _, name := range replicaNames {
				id := s.machines[name].run("curl -sf -X POST localhost:8080/acme/" + name)
				s.machines["alpha"].await("kith get thumbnails/" + id + " | grep " + name + ".small")
			}
		})
	}
}
