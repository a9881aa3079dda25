package client

import (
	"context"

	"github.com/kith-go/kith/kithtype"
)

// Diagnosis is the reply to GET /doctor.
type Diagnosis struct {
	Node string `json:"node"` // that has answered
	// Healthy reports whether all findings are [LevelOK].
	Healthy  bool      `json:"healthy"`
	Findings []Finding `json:"findings"`
	// Checkups are those of the nodes that have answered, sorted by PID.
	Checkups []kithtype.Checkup `json:"checkups"`
}

// Levels of a [Finding].
const (
	LevelOK      = "ok"
	LevelWarning = "warning" // something is about to go wrong, or works worse than it could
	LevelProblem = "problem"
)

// Finding is one result of a diagnosis.
type Finding struct {
	Level string `json:"level"`
	// About is what was examined, such as "clocks".
	About string `json:"about"`
	// Text is a sentence. If something is wrong, it has the remedy.
	Text string `json:"text"`
}

// Diagnose examines the cluster: the agent asks all nodes to examine themselves and their connections, and returns what is wrong or soon
// will be. That takes some seconds if ports do not answer.
func (c *Client) Diagnose(ctx context.Context) (d Diagnosis, err error) {
	_, err = c.decode(ctx, request{op: "examine the cluster", path: "/doctor"}, &d)
	return d, err
}
