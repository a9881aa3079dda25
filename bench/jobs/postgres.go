package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/kith-go/kith/bench/harness"
)

const (
	postgresUser = "bench"
	// nobody runs the server in place of root, which PostgreSQL refuses.
	nobody = 65534
)

// postgres is the directory of PostgreSQL's programs.
type postgres string

// findPostgres returns the installation of "make bench-postgres", or else Debian's latest. It is empty if
// there is none.
func findPostgres() (_ postgres, version string) {
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if own, err := filepath.Abs("../bin/postgres/bin"); err == nil {
		dirs = append(dirs, own)
	}
	for _, dir := range slices.Backward(dirs) {
		out, _ := exec.Command(filepath.Join(dir, "postgres"), "--version").Output() // empty if there is no such program
		if words := strings.Fields(string(out)); len(words) > 2 {
			return postgres(dir), words[2]
		}
	}
	return "", ""
}

// command returns a command for the database in dir.
func (p postgres) command(program, dir string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(string(p), program), append([]string{"-D", dir}, args...)...)
	cmd.Dir = dir
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

// start starts a server with a new database below parent, and does not wait until it is ready. stop
// also deletes the database.
func (p postgres) start(s *harness.Supervisor, parent string) (_ harness.Member, stop func(), err error) {
	ports, err := harness.FreePorts(1)
	if err != nil {
		return harness.Member{}, nil, err
	}
	dir, err := os.MkdirTemp(parent, "kith-bench-postgres-")
	if err != nil {
		return harness.Member{}, nil, err
	}

	server, err := p.launch(s, dir, ports[0])
	if err != nil {
		return harness.Member{}, nil, errors.Join(err, os.RemoveAll(dir))
	}
	return harness.Member{Client: ports[0]}, func() {
		p.command("pg_ctl", dir, "stop", "-m", "immediate").Run() // unlike SIGKILL, this frees the shared memory
		s.Kill(server)
		os.RemoveAll(dir)
	}, nil
}

func (p postgres) launch(s *harness.Supervisor, dir string, port int) (*harness.Child, error) {
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, nobody, nobody); err != nil {
			return nil, err
		}
	}
	initdb := p.command("initdb", dir, "-U", postgresUser, "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync")
	if out, err := initdb.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w: %s", err, out)
	}
	return s.StartCommand("postgres", p.command("postgres", dir,
		"-h", "127.0.0.1", "-p", strconv.Itoa(port), "-k", "", "-c", "shared_buffers=512MB"))
}
