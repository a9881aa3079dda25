package main

import (
	"strings"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
)

// sentences returns what has happened and what to do. If there is a command, the text ends with a colon,
// and the caller appends the command.
func sentences(f client.Finding) string {
	if f.Summary == "" { // a check that has passed, or a finding of an agent on 0.13.0
		return f.Text
	}

	text := f.Summary
	if reporters := f.Reporters.Names(); len(reporters) > 0 {
		text = phrase.Some(reporters) + ": " + text
	}
	if f.Detail != "" {
		text += ": " + f.Detail
	}
	text = strings.TrimSuffix(text, ".") + "."

	if f.Advice != "" {
		text += " " + f.Advice + either(f.Command == "", ".", ":")
	}
	return text
}

// findingLines returns the lines that show a finding. On a terminal, the command has a line of its
// own. Elsewhere a finding is one line, which suits grep.
func (a *app) findingLines(f client.Finding) []string {
	switch {
	case f.Command == "":
		return []string{sentences(f)}
	case a.terminal:
		return []string{sentences(f), "$ " + f.Command}
	}
	return []string{sentences(f) + " `" + f.Command + "`"}
}
