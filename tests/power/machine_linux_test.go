package power

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// stateDir is the state directory on each disk. kith also has to create its parent.
const stateDir = "lib/kith"

// machine is a disk, and the programs that use it.
type machine struct {
	*disk
	name  string
	flags []string // of its agent
	trap  trap

	programs []*program // that may still run
	agent    *program
	api      *client.Client
}

// start runs the kith command in the background.
func (m *machine) start(args ...string) *program {
	cmd := exec.Command(*kithFlag, args...)
	cmd.Dir = filepath.Dir(m.dir)
	cmd.Env = []string{"HOME=" + m.dir, "TMPDIR=" + m.dir, "KITH_STANDALONE=1"} // for a list of one

	p := startProgram(m.t, cmd, m.trap.decide)
	m.programs = append(m.programs, p)
	return p
}

// run runs the kith command to its end, and returns its output.
func (m *machine) run(args ...string) (string, error) {
	p := m.start(args...)
	wait.Until(m.t, p.cmd.String()+" ends", p.hasEnded)
	return p.output.String(), p.err
}

func (m *machine) socket() string { return "unix:" + m.path(stateDir+"/http.sock") }

// boot starts the agents of the machines, and does not wait for them.
func boot(machines ...*machine) {
	for _, m := range machines {
		args := []string{"agent", "--name", m.name, "--dir", m.path(stateDir), "--http", "127.0.0.1:0"}
		m.agent = m.start(append(args, m.flags...)...)

		api, err := client.New(m.socket(), "")
		must(m.t, err)
		m.t.Cleanup(func() { api.Close() })
		m.api = api
	}
}

// kill ends all programs of the machines at once, and waits for that.
func kill(machines ...*machine) {
	var programs []*program
	for _, m := range machines {
		programs = append(programs, m.programs...)
		m.programs = nil
	}

	for _, p := range programs {
		p.kill()
	}
	for _, p := range programs {
		<-p.ended
	}
}

var errExited = errors.New("the agent has exited")

// checkRunning returns errLost if the agent rejects its state, and also errExited if it has stopped.
func (m *machine) checkRunning() error {
	if m.agent.hasEnded() {
		return fmt.Errorf("%w: %w on %s: %s", errLost, errExited, m.name, &m.agent.output)
	}
	if m.agent.output.Contains("this node has lost its state") {
		return fmt.Errorf("%w: %s reports that it has lost its state", errLost, m.name)
	}
	return nil
}

// consensus returns the status of an agent that serves.
func (m *machine) consensus() *client.ConsensusStatus {
	status, err := m.api.Status(m.t.Context())
	must(m.t, err)
	return status.Consensus
}

func (m *machine) voters() (n int) {
	for _, member := range m.consensus().Members {
		if !member.Learner {
			n++
		}
	}
	return n
}
