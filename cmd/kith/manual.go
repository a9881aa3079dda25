package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
)

// This file turns the help of the commands into manual pages.

// addManualFlag adds --man to the command help.
func addManualFlag(help *cobra.Command) {
	dir := help.Flags().String("man", "", "write a manual page for each command and topic to man1 and man7 in this `directory`")

	show := help.Run
	help.Run = nil
	help.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !cmd.Flags().Changed("man"):
			show(cmd, args)
			return nil
		case *dir == "" || len(args) > 0:
			return usageError(errors.New("--man writes the pages of all commands: give it a directory, and no command"))
		}

		if err := writeManual(cmd.Root(), *dir); err != nil {
			return fmt.Errorf("writing the manual: %w", err)
		}
		return nil
	}
}

// writeManual writes the pages of cmd and of all commands below it.
func writeManual(cmd *cobra.Command, dir string) error {
	name, section := manualName(cmd)
	path := filepath.Join(dir, "man"+section, name+"."+section)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(manualPage(cmd)), 0o644); err != nil {
		return err
	}

	for _, sub := range documented(cmd) {
		if err := writeManual(sub, dir); err != nil {
			return err
		}
	}
	return nil
}

// documented returns the commands and topics that the help of cmd lists.
func documented(cmd *cobra.Command) []*cobra.Command {
	return filter(cmd.Commands(), func(sub *cobra.Command) bool { return !sub.Hidden })
}

// manualName returns the name and the section of a page, such as kith-peers-add and 1.
func manualName(cmd *cobra.Command) (name, section string) {
	return strings.ReplaceAll(cmd.CommandPath(), " ", "-"), either(cmd.IsAdditionalHelpTopicCommand(), "7", "1")
}

// manualPage returns the page of cmd, in the format of man(7).
func manualPage(cmd *cobra.Command) string {
	var p page
	name, section := manualName(cmd)
	p.macro(`TH %s %s "" "kith %s" "kith manual"`, escapeRoff(strings.ToUpper(name)), section, kith.Version)
	p.macro("nh") // a hyphen would look like part of a flag or a path
	p.macro("ad l")

	p.macro("SH NAME")
	p.text(name + " - " + cmd.Short)

	if !cmd.IsAdditionalHelpTopicCommand() {
		p.macro("SH SYNOPSIS")
		if cmd.Runnable() {
			p.text(cmd.UseLine())
			p.macro("br")
		}
		if cmd.HasAvailableSubCommands() {
			p.text(cmd.CommandPath() + " COMMAND")
		}
	}

	p.macro("SH DESCRIPTION")
	p.prose(either(cmd.Long != "", cmd.Long, cmd.Short))

	if !cmd.IsAdditionalHelpTopicCommand() {
		p.macro("SH OPTIONS")
		cmd.InitDefaultHelpFlag()
		cmd.LocalFlags().VisitAll(p.flag)
		cmd.InheritedFlags().VisitAll(p.flag)
	}

	if cmd.Example != "" {
		p.macro("SH EXAMPLES")
		p.prose(cmd.Example)
	}

	p.macro(`SH "SEE ALSO"`)
	related := documented(cmd)
	if cmd.HasParent() {
		related = append(related, cmd.Parent())
	}
	for _, other := range related {
		name, section := manualName(other)
		p.macro("TP")
		p.macro("BR %s (%s)", escapeRoff(name), section)
		p.text(other.Short)
	}
	return p.String()
}

// page collects the source of a manual page.
type page struct{ strings.Builder }

func (p *page) macro(format string, args ...any) { fmt.Fprintf(p, "."+format+"\n", args...) }

// text adds one line of plain text.
func (p *page) text(line string) {
	if strings.HasPrefix(line, ".") {
		p.WriteString(`\&`) // else it is a macro
	}
	p.WriteString(escapeRoff(line) + "\n")
}

// prose adds the paragraphs of a help text. Paragraphs with an indented line keep their layout.
func (p *page) prose(text string) {
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		verbatim := strings.Contains("\n"+paragraph, "\n ") || strings.Contains("\n"+paragraph, "\n\t")

		p.macro("PP")
		if verbatim {
			p.macro("nf")
		}
		for line := range strings.SplitSeq(paragraph, "\n") {
			p.text(line)
		}
		if verbatim {
			p.macro("fi")
		}
	}
}

// flag adds a flag with the words that --help has for it, which include its default.
func (p *page) flag(f *pflag.Flag) {
	showPlainly(f)

	var alone pflag.FlagSet
	alone.AddFlag(f)
	syntax, usage, shown := strings.Cut(strings.TrimSpace(alone.FlagUsages()), "  ")
	if !shown {
		return
	}

	p.macro("TP")
	p.macro(`B "%s"`, escapeRoff(syntax))
	p.text(strings.Join(strings.Fields(usage), " "))
}

// roffEscapes has the characters that roff would interpret, or replace with typographic ones that
// do not work in a shell.
var roffEscapes = map[rune]string{
	'\\': `\e`,
	'-':  `\-`,
	'"':  `\(dq`,
	'\'': `\(aq`,
	'`':  `\(ga`,
	'^':  `\(ha`,
	'~':  `\(ti`,
	'\t': "    ",
}

// escapeRoff returns ASCII text that roff prints as s.
func escapeRoff(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch escape, special := roffEscapes[r]; {
		case special:
			b.WriteString(escape)
		case r > '~':
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
