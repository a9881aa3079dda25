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

// Finding is one result of a diagnosis.
type Finding struct {
	// Level is [LevelOK], [LevelNotice], [LevelWarning] or [LevelProblem].
	Level string `json:"level"`
	// About is what was examined, such as "clocks".
	About string `json:"about"`
	// Text is a sentence. If something is wrong, Text includes the remedy.
	Text string `json:"text"`

	// Code identifies the kind of finding, such as "no-leader", and stays the same in later
	// releases. docs/reference/findings.md lists the codes. Code and the fields below are empty for
	// [LevelOK].
	Code string `json:"code,omitempty"`
	// Subject names the affected node, zone, set of shards or service. It is "" if the finding is
	// about several or all of them.
	Subject string `json:"subject,omitempty"`
	// Cause is the part of Text that says what is wrong.
	Cause string `json:"cause,omitempty"`
	// Remedy is the part of Text that says what to do. It is "" if there is no remedy, or if Cause
	// includes the remedy.
	Remedy string `json:"remedy,omitempty"`
	// Unready reports whether the finding makes its node fail the readiness probe.
	Unready bool `json:"unready,omitempty"`
}

// String returns the level, the topic and the text, as kith doctor prints them.
func (f Finding) String() string { return f.Level + " " + f.About + " " + f.Text }
