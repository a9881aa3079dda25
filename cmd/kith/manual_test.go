package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/internal/testutil/need"
)

func TestManualHasAllCommands(t *testing.T) {
	dir := t.TempDir()
	cli(t, "help", "--man", dir).want(t, exitOK)

	walk((&app{}).rootCommand(), func(cmd *cobra.Command) {
		files, _ := filepath.Glob(filepath.Join(dir, "man?", strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".[17]"))
		if listed := !cmd.Hidden; listed != (len(files) == 1) {
			t.Errorf("%s has the pages %q", cmd.CommandPath(), files)
		}
		if len(files) == 0 {
			return
		}

		text, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !strings.Contains(string(text), escapeRoff("--"+f.Name)) {
				t.Errorf("the page of %s lacks --%s", cmd.CommandPath(), f.Name)
			}
		})
	})
}

func TestManualErrors(t *testing.T) {
	cli(t, "help", "--man", "").want(t, exitUsage, "give it a directory")
	cli(t, "help", "--man", t.TempDir(), "agent").want(t, exitUsage, "no command")
	cli(t, "help", "--man", filepath.Join(os.Args[0], "man")).want(t, exitFailed, "writing the manual")
}

// TestManualKeepsText checks that man shows text as it is, also where roff has a meaning for it.
func TestManualKeepsText(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs the man of Linux")
	}
	need.Program(t, "man", "man-db")

	lines := []string{".dot first", "'quote first", `a\nb "c" ~/d ^e --f ` + "`g`", "5µs …"}
	cmd := &cobra.Command{Use: "demo", Short: "short", Long: strings.Join(lines, "\n"), Example: "  a    b", Run: func(*cobra.Command, []string) {}}
	cmd.Flags().StringP("level", "l", "info", "the `name` of a level")
	cmd.Flags().Bool("secret", false, "hidden")
	cmd.Flags().MarkHidden("secret")

	var warnings strings.Builder
	man := exec.Command("man", "--warnings", "--local-file", "-")
	man.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "MANWIDTH=200")
	man.Stdin, man.Stderr = strings.NewReader(manualPage(cmd)), &warnings
	out, err := man.Output()
	if err != nil || warnings.Len() > 0 {
		t.Fatalf("man: %v\n%s", err, &warnings)
	}

	for _, want := range append(lines, "demo - short", "a    b", "-l, --level name", `the name of a level (default "info")`) {
		if !strings.Contains(string(out), want) {
			t.Errorf("the page lacks %q:\n%s", want, out)
		}
	}
	if strings.Contains(string(out), "secret") {
		t.Errorf("the page has a hidden flag:\n%s", out)
	}
}

// pflag 1.1 prints "[=true|false]" after each flag that takes no value.
func TestHelpShowsSwitchesPlainly(t *testing.T) {
	dir := t.TempDir()
	cli(t, "help", "--man", dir).want(t, exitOK)
	page, err := os.ReadFile(filepath.Join(dir, "man1", "kith-add.1"))
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{string(page), cli(t, "help", "add").out, cli(t, "add", "--help").out, cli(t, "--help").out} {
		if !strings.Contains(text, "json") || strings.Contains(text, "true|false") || strings.Contains(text, "default false") {
			t.Errorf("want --json and the other switches without a value:\n%s", text)
		}
	}
}
