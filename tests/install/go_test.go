package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

const module = "github.com/kith-go/kith"

// publish returns a repository without tags whose one branch ends with the files of the checkout,
// committed or not. complete reports whether it has the checkout's history.
func publish(t *testing.T) (repository string, complete bool) {
	repository = t.TempDir()
	top := checkout(t)
	git := newShell(t, repository, "GIT_DIR="+repository, "GIT_CONFIG_GLOBAL="+os.DevNull)
	git.run("git", "init", "--bare", "--initial-branch=main")

	if _, err := os.Stat(filepath.Join(top, ".git")); err == nil {
		shallow, _ := newShell(t, top).command("git", "rev-parse", "--is-shallow-repository").Output()
		complete = string(shallow) == "false\n"
	}
	if complete {
		git.run("git", "fetch", "--no-tags", top, "HEAD:refs/heads/main")
		git.run("git", "read-tree", "main")
	}

	git.dir = top
	git.run("git", "--work-tree=.", "add", "--all")
	git.run("git", "--work-tree=.", "-c", "user.name=test", "-c", "user.email=test@example.com",
		"commit", "--allow-empty", "--message=the checkout")
	return repository, complete
}

// userEnv returns the environment of a user who installs kith from a repository, as the README
// describes it. Dependencies come from this machine's module cache if it has them, but nothing is
// added to it. The flags are those of "make dist", so that both share the build cache.
func userEnv(t *testing.T, repository, bin string) []string {
	here := newShell(t, checkout(t))
	cache := filepath.ToSlash(filepath.Join(here.run("go", "env", "GOMODCACHE"), "cache", "download"))

	return []string{
		"GOPRIVATE=github.com/kith-go",
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,

		"GOBIN=" + bin,
		"GOMODCACHE=" + t.TempDir(),
		"GOPROXY=file://" + cache + "," + here.run("go", "env", "GOPROXY"),
		"GOSUMDB=off",
		"GOWORK=off",
		"GOFLAGS=" + here.run("go", "env", "GOFLAGS") + " -trimpath -modcacherw",
		"CGO_ENABLED=0",
	}
}

// TestGoCommand installs the modules and the commands from a clone. The nested modules are built
// with the commit of the root module that they require, not with the latest one.
func TestGoCommand(t *testing.T) {
	long.Test(t)
	need.Program(t, "git", "git")
	repository, complete := publish(t)
	bin := t.TempDir()
	env := userEnv(t, repository, bin)

	for _, tt := range []struct {
		name, module, packages string
		command, argument      string
	}{
		{"root", module, module, "kith", "version"},
		{"provider", module + "/provider", module + "/provider/...", "", ""},
		{"openstack", module + "/openstack", module + "/openstack/...", "kith-openstack", "--help"},
		{"otel", module + "/contrib/otel", module + "/contrib/otel/...", "", ""},
		{"certmagic", module + "/contrib/certmagic", module + "/contrib/certmagic/...", "", ""},
		{"grpc", module + "/contrib/grpc", module + "/contrib/grpc/...", "", ""},
		{"scs", module + "/contrib/scs", module + "/contrib/scs/...", "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.module != module {
				if !complete {
					t.Skip("the history of the repository is missing")
				}
				defer explainPin(t)
			}

			user := newShell(t, t.TempDir(), env...)
			program := "package main\n\nimport _ \"" + tt.module + "\"\n\nfunc main() {}\n"
			must(t, os.WriteFile(filepath.Join(user.dir, "main.go"), []byte(program), 0o644))

			user.run("go", "mod", "init", "example.com/hello")
			user.run("go", "get", tt.module)
			user.run("go", "run", ".")

			user.run("go", "get", tt.packages)
			user.run("go", "build", tt.packages)

			if tt.command != "" {
				user.run("go", "install", tt.module+"/cmd/"+tt.command+"@latest")
				wantText(t, "its output", user.run(filepath.Join(bin, tt.command), tt.argument), tt.command+" ")
			}
		})
	}

	t.Run("beside hashicorp/raft", func(t *testing.T) {
		modules := []string{module}
		if complete {
			modules = append(modules, module+"/provider", module+"/openstack",
				module+"/contrib/otel", module+"/contrib/certmagic", module+"/contrib/grpc", module+"/contrib/scs")
		}
		buildBesideHashiCorp(t, env, modules...)
	})
}

// besideHashiCorp is a program with kith and with libraries that need the package compat of go-metrics.
const besideHashiCorp = `package main

import (
	_ "github.com/hashicorp/raft"
	_ "github.com/hashicorp/raft-boltdb/v2"
	_ "` + module + `"
)

func main() {}
`

// buildBesideHashiCorp adds kith to a program that uses hashicorp/raft. It needs only the remedy
// of docs/reference/packages.md, and inherits no tools.
func buildBesideHashiCorp(t *testing.T, env []string, modules ...string) {
	user := newShell(t, t.TempDir(), env...)
	must(t, os.WriteFile(filepath.Join(user.dir, "main.go"), []byte(besideHashiCorp), 0o644))

	user.run("go", "mod", "init", "example.com/hello")
	user.run("go", "get", "github.com/hashicorp/raft@v1.7.3", "github.com/hashicorp/raft-boltdb/v2@v2.3.1")
	remedy := regexp.MustCompile(`mod edit -replace .*`).FindString(readFile(t, checkout(t), "docs/reference/packages.md"))
	user.run("go", strings.Fields(remedy)...)
	for _, m := range modules {
		user.run("go", "get", m)
	}
	user.run("go", "mod", "tidy")
	user.run("go", "run", ".")

	if graph := user.run("go", "mod", "graph"); strings.Contains(graph, "honnef.co/go/tools") {
		t.Error("the program depends on staticcheck")
	}
}

func explainPin(t *testing.T) {
	if t.Failed() {
		t.Log(`If the module needs a newer commit of the root module, see "make pin" in docs/design/development.md.`)
	}
}

// In the checkout, the nested modules use the root module beside them.
func TestCheckoutUsesOwnCode(t *testing.T) {
	top := checkout(t)
	for _, nested := range []string{"provider", "openstack", "contrib/otel", "contrib/certmagic", "contrib/grpc", "contrib/scs"} {
		dir := newShell(t, filepath.Join(top, nested), "GOWORK=").run("go", "list", "-m", "-f", "{{.Dir}}", module)
		if dir != top {
			t.Errorf("%s uses the root module in %q", nested, dir)
		}
	}
}

// taggedVersion is higher than every real release, so @latest selects it.
const taggedVersion = "0.999.0"

// publishWithTags returns a repository in which the checkout is the release taggedVersion.
func publishWithTags(t *testing.T) (repository string) {
	repository, complete := publish(t)
	if !complete {
		t.Skip("the history of the repository is missing")
	}

	clone := newShell(t, t.TempDir(), "GIT_CONFIG_GLOBAL="+os.DevNull)
	clone.run("git", "clone", "--shared", repository, ".")
	changelog := readFile(t, clone.dir, "CHANGELOG.md") + "\n## " + taggedVersion + "\n\nThis release is commit " + clone.run("git", "rev-parse", "HEAD") + ".\n"
	must(t, os.WriteFile(filepath.Join(clone.dir, "CHANGELOG.md"), []byte(changelog), 0o644))
	clone.run("git", "config", "user.name", "test") // make tags commits too
	clone.run("git", "config", "user.email", "test@example.com")
	clone.run("git", "commit", "--all", "--message=a release")
	clone.run("make", "tags")
	clone.run("git", "push", "--tags")
	return repository
}

// TestTaggedModules releases the checkout under a later version, and installs it from the tags.
func TestTaggedModules(t *testing.T) {
	long.Test(t)
	need.Program(t, "git", "git")
	repository := publishWithTags(t)

	bin := t.TempDir()
	user := newShell(t, t.TempDir(), userEnv(t, repository, bin)...)
	user.run("go", "mod", "init", "example.com/hello")
	for _, nested := range []string{"provider", "openstack", "contrib/otel", "contrib/certmagic", "contrib/grpc", "contrib/scs"} {
		user.run("go", "get", module+"@v0.10.0")
		user.run("go", "get", module+"/"+nested+"@latest")
		if got := user.run("go", "list", "-m", "-f", "{{.Version}}", module); got != "v"+taggedVersion {
			t.Errorf("after adding %s, the program has kith %s", nested, got)
		}
	}
	user.run("go", "build", module+"/contrib/scs")

	user.run("go", "install", module+"/openstack/cmd/kith-openstack@latest")
	built := user.run("go", "version", "-m", filepath.Join(bin, "kith-openstack"))
	wantText(t, "the modules of kith-openstack", built, module+"\tv"+taggedVersion)
}
