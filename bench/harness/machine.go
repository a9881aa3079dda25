package harness

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
)

// Describe prints the machine, the file system of dir, the versions of the software, and further
// lines with the conditions of the benchmark.
func Describe(w io.Writer, dir string, software []string, notes string) error {
	machine, err := Machine(dir)
	if err != nil {
		return err
	}

	fmt.Fprintf(w, "machine: %s\n", machine)
	if strings.HasSuffix(machine, inMemory) {
		fmt.Fprintln(w, "WARNING: this file system is in memory. Use -dir to select a disk.")
	}
	_, err = fmt.Fprintf(w, "software: %s, %s\n%s\n\n", runtime.Version(), strings.Join(software, ", "), notes)
	return err
}

// inMemory ends the description of a machine whose state is not on a disk.
const inMemory = ", where fsync costs nothing"

// Machine describes the CPUs, the kernel and the file system of dir in one line.
func Machine(dir string) (string, error) {
	kind, err := fileSystem(dir)
	if err != nil {
		return "", err
	}
	if kind == "tmpfs" || kind == "ramfs" {
		kind += inMemory
	}

	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	if err != nil {
		return "", fmt.Errorf("this benchmark needs Linux: %w", err)
	}
	kernel, _, _ := strings.Cut(strings.TrimSpace(string(release)), "-")
	return fmt.Sprintf("%d CPUs (%s), Linux %s, state on %s", runtime.NumCPU(), cpuModel(), kernel, kind), nil
}

// fileSystem returns the type of the file system that contains dir: that of the longest mount point
// that is a prefix, the last one if several are mounted there.
func fileSystem(dir string) (string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	mounts, err := os.Open("/proc/self/mounts")
	if err != nil {
		return "", fmt.Errorf("this benchmark needs Linux: %w", err)
	}
	defer mounts.Close()
	best, kind := "", "an unknown file system"
	for lines := bufio.NewScanner(mounts); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 3 {
			continue
		}
		if point := fields[1]; len(point) >= len(best) && isBelow(point, dir) {
			best, kind = point, fields[2]
		}
	}
	return kind, nil
}

func isBelow(mount, dir string) bool {
	return mount == "/" || dir == mount || strings.HasPrefix(dir, mount+"/")
}

func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return runtime.GOARCH
}

// ModuleVersion returns the version of a dependency of this program.
func ModuleVersion(path string) string {
	info, _ := debug.ReadBuildInfo()
	if info != nil {
		for _, m := range info.Deps {
			if m.Path == path {
				return m.Version
			}
		}
	}
	return "(version unknown)"
}
