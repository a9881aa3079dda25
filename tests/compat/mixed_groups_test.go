package compat

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// testMixedGroups forms a cluster with a node of the earlier release. Clients of both releases lead a
// group in turn, and make a fenced write.
func testMixedGroups(t *testing.T) {
	f := newFleet(t)
	f.startNode("kith", "alpha")
	f.startNode("kith", "bravo")
	f.startNode(previousProgram, "charlie")
	for _, name := range nodes {
		f.await("limits", "--api", f.address(name))
	}

	f.leadInTurn(previousProgram, "kith", previousProgram)
}

// leadInTurn joins a group with each program, through another node each, and then stops one leader
// after the other.
func (f *fleet) leadInTurn(programs ...string) {
	var members []*process.Process
	for i, program := range programs {
		api, name := "--api="+f.address(nodes[i]), fmt.Sprint("member-", i)
		script := fmt.Sprintf("%s/%s set --if-held leader $KITH_TOKEN && exec sleep 600", binDir, program)
		members = append(members, process.Start(f.t, f.command(f.t.Context(), program, "run", api, "db", "--name", name, "--exec", script)))
		poll(f.t, func() error {
			if out := f.await("explain", "group", "db", api); !strings.Contains(out, name) {
				return fmt.Errorf("%s has not joined: %s", name, out)
			}
			return nil
		})
	}

	highest := 0
	for _, member := range members {
		poll(f.t, func() error {
			token, _ := strconv.Atoi(strings.TrimSpace(f.await("get", "leader", "--api", f.address("alpha"))))
			if token <= highest {
				return fmt.Errorf("the token %d follows %d: %s", token, highest, &member.Stderr)
			}
			highest = token
			return nil
		})
		member.Kill()
	}
}
