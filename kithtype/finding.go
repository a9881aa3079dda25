package kithtype

// Levels of a [Finding].
const (
	// LevelOK means that all is well.
	LevelOK = "ok"
	// LevelWarning means that something is about to go wrong, or works worse than it could.
	LevelWarning = "warning"
	// LevelProblem means that something does not work.
	LevelProblem = "problem"
)

// Finding is one result of a diagnosis.
type Finding struct {
	// Level is [LevelOK], [LevelWarning] or [LevelProblem].
	Level string `json:"level"`
	// About is what was examined, such as "clocks".
	About string `json:"about"`
	// Text is a sentence. If something is wrong, it has the remedy.
	Text string `json:"text"`
}
