package client

import (
	"context"
	"net/url"

	"github.com/kith-go/kith/kithtype"
)

// Diagnosis is the reply to GET /doctor.
type Diagnosis struct {
	Node string `json:"node"` // the node that answered
	// Healthy reports whether all findings are [LevelOK].
	Healthy bool `json:"healthy"`
	// Findings are the results of all checks.
	Findings []Finding `json:"findings"`
	// Notices are reminders and suspicions. They do not affect Healthy.
	Notices []Finding `json:"notices,omitempty"`
	// Checkups has a checkup for each node that has answered, sorted by PID.
	Checkups []kithtype.Checkup `json:"checkups"`
}

// Finding is one result of a diagnosis; see [kithtype.Finding].
type Finding = kithtype.Finding

// Levels of a [Finding].
const (
	LevelOK      = kithtype.LevelOK
	LevelNotice  = kithtype.LevelNotice
	LevelWarning = kithtype.LevelWarning
	LevelProblem = kithtype.LevelProblem
)

// Diagnose examines the cluster: the agent asks all nodes to examine themselves and their connections, and returns what is wrong or soon
// will be. That takes some seconds if ports do not answer. Of more than nine nodes it asks only the voters, the first nine of the
// peers list, and peers that are missing; see [Client.DiagnoseAll].
func (c *Client) Diagnose(ctx context.Context) (d Diagnosis, err error) {
	_, err = c.decode(ctx, request{op: "examine the cluster", path: "/doctor"}, &d)
	return d, err
}

// DiagnoseAll is [Client.Diagnose] that asks every node of a fleet, including the observers. The
// agent opens a connection to each.
func (c *Client) DiagnoseAll(ctx context.Context) (d Diagnosis, err error) {
	_, err = c.decode(ctx, request{op: "examine the cluster", path: "/doctor", query: url.Values{"all": {"true"}}}, &d)
	return d, err
}
