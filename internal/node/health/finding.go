package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

// Finding is one result of a diagnosis. A rule creates it with [diagnosis.add], and completes it with
// the methods below, in their order. Each method also extends the one-line form in Text.
type Finding struct {
	kithtype.Finding
	effects effects
}

// finding returns a finding that says what has happened. node is the node at fault, or "". The
// summary gets a capital letter only if format begins with one of its own words, so that names and
// paths keep their spelling.
func (k kind) finding(node, format string, args ...any) *Finding {
	cause := fmt.Sprintf(format, args...)
	return &Finding{
		Level:   k.level,
		About:   k.about,
		Text:    cause,
		Code:    k.code,
		Subject: node,
		Nodes:   kithtype.NewNodeSet(node),
		Unready: k.effects&unready != 0,
		Summary: fmt.Sprintf(capitalize(format), args...),
		Cause:   cause,
		effects: k.effects,
	}
}

// blame sets the nodes at fault.
func (f *Finding) blame(nodes ...string) *Finding {
	f.Nodes = kithtype.NewNodeSet(nodes...)
	return f
}

// of sets the subject to something that is not a node, such as a set, a zone or a job.
func (f *Finding) of(subject string) *Finding {
	f.Subject = subject
	return f
}

// because adds the error or the evidence behind the summary, unless detail is "".
func (f *Finding) because(detail string) *Finding {
	if detail != "" {
		f.Detail = detail
		f.Cause += ": " + detail
		f.Text = f.Cause
	}
	return f
}

// remedy adds what to do.
func (f *Finding) remedy(format string, args ...any) *Finding {
	return f.advise(advice{text: fmt.Sprintf(format, args...)})
}

// run adds the command that completes the remedy, which should end in "run" or "with".
func (f *Finding) run(format string, args ...any) *Finding {
	return f.advise(advice{f.Remedy, fmt.Sprintf(format, args...)})
}

// advice is a remedy that several rules share.
type advice struct {
	text    string
	command string // completes text; may be ""
}

// after returns the advice with another step before it.
func (a advice) after(step string) advice {
	if a.text != "" {
		step += "; "
	}
	return advice{step + a.text, a.command}
}

// advise replaces the remedy and the command, unless a is zero.
func (f *Finding) advise(a advice) *Finding {
	if a.text == "" {
		return f
	}

	f.Advice, f.Command, f.Remedy = capitalize(a.text), a.command, a.text
	if a.command != "" {
		f.Remedy += " `" + a.command + "`"
	}
	f.Text = f.Cause + "; " + f.Remedy
	return f
}

// reportedBy notes the nodes from whose status a diagnosis of the cluster has taken the finding.
func (f *Finding) reportedBy(nodes ...string) *Finding {
	f.Reporters = kithtype.NewNodeSet(nodes...)
	f.Text = phrase.Some(nodes) + ": " + f.Text
	return f
}

// received returns a finding from the status of another node. If that node runs 0.13.0, it sends only
// a cause, a remedy and a subject.
func (d *diagnosis) received(sent kithtype.Finding) Finding {
	f := Finding{Finding: sent}
	if f.Summary == "" {
		f.Summary, f.Advice = f.Cause, capitalize(f.Remedy)
		if slices.ContainsFunc(d.nodes, func(n Report) bool { return n.knows(f.Subject) }) {
			f.blame(f.Subject)
		}
	}
	return f
}

func (f Finding) wrong() bool { return f.Level != kithtype.LevelOK && f.Level != notice }

// capitalize returns text with a capital letter, if it begins with a lower-case ASCII letter.
func capitalize(text string) string {
	if text == "" || text[0] < 'a' || text[0] > 'z' {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}
