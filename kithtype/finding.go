package kithtype

// Levels of a [Finding].
const (
	// LevelOK means that all is well.
	LevelOK = "ok"
	// LevelNotice is a reminder or a suspicion, which fails no command and fires no alert. Findings
	// of this level appear only in fields named Notices, such as Status.Notices.
	LevelNotice = "notice"
	// LevelWarning means that something is about to go wrong, or works worse than it could.
	LevelWarning = "warning"
	// LevelProblem means that something does not work.
	LevelProblem = "problem"
)

// Finding is one result of a diagnosis. Programs should decide by Code, Subject and Nodes, because
// the wording of the other fields changes between releases.
type Finding struct {
	// Level is [LevelOK], [LevelNotice], [LevelWarning] or [LevelProblem].
	Level string `json:"level"`
	// About is what was examined, such as "clocks".
	About string `json:"about"`
	// Text is the whole finding in one line, for logs: Reporters, Cause and Remedy.
	Text string `json:"text"`

	// Code identifies the kind of finding, such as "no-leader", and stays the same in later
	// releases. docs/reference/findings.md lists the codes. Code and the fields below are empty for
	// [LevelOK].
	Code string `json:"code,omitempty"`
	// Subject names the affected node, zone, set of shards or service. It is "" if the finding is
	// about several or all of them.
	Subject string `json:"subject,omitempty"`
	// Nodes are the nodes at fault. The set is empty if no particular node is.
	Nodes NodeSet `json:"nodes,omitzero"`
	// Reporters are the nodes from whose status a diagnosis of the cluster has taken the finding.
	// The words "this node" refer to them.
	Reporters NodeSet `json:"reporters,omitzero"`
	// Unready reports whether the finding makes its node fail the readiness probe.
	Unready bool `json:"unready,omitempty"`

	// Summary says what has happened, as a sentence without its period. A node on an older release
	// sends none of Summary, Detail, Advice and Command; show Text then.
	Summary string `json:"summary,omitempty"`
	// Detail is the error or the evidence behind Summary, or "". It can quote the program.
	Detail string `json:"detail,omitempty"`
	// Advice says what to do, as a sentence without its period, or is "".
	Advice string `json:"advice,omitempty"`
	// Command is the shell command that completes Advice, or "".
	Command string `json:"command,omitempty"`

	// Cause is the part of Text that has Summary and Detail.
	Cause string `json:"cause,omitempty"`
	// Remedy is the part of Text that has Advice and Command.
	Remedy string `json:"remedy,omitempty"`
}

// String returns the level, the topic and the text.
func (f Finding) String() string { return f.Level + " " + f.About + " " + f.Text }
