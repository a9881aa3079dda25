//go:build cgo && libzmq

package enginetest

import (
	"context"
	"fmt"
	"os/exec"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// callThenSubscribe makes a call that expires, and then prints publications.
const callThenSubscribe = `
import sys, zmq, client
node = client.Node(sys.argv[1], timeout=0.1)
try:
    node.call("late")
except zmq.Again:
    print("expired")
node.timeout = 60
for topic, body in node.subscribe(""):
    print(topic, body.decode())
`

func TestPythonClientAcrossRestart(t *testing.T) {
	long.Test(t)
	endpoint := fmt.Sprint("tcp://127.0.0.1:", ports.Reserve(t))
	cmd := exec.Command(need.Pyzmq(t), "-Buc", callThenSubscribe, endpoint)
	cmd.Dir = "../../examples/python-client"
	python := process.Start(t, cmd)
	python.AwaitLine(t, "expired")

	for run, confirmation := range []string{"subscribed", "None connection"} {
		m, err := transport.New(transport.Config{Name: "alpha", Engine: zmtp.New(zmtp.Config{Endpoint: endpoint})})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		err = m.Handle("late", func(context.Context, transport.Message) (transport.Message, error) {
			t.Error("a request runs after its caller has given up")
			return transport.Message{}, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		python.AwaitLine(t, confirmation)
		wait.Until(t, "a publication arrives", func() bool { // the former run can have sent the confirmation
			if _, err := m.Publish(t.Context(), "run", fmt.Append(nil, run)); err != nil {
				t.Fatal(err)
			}
			return python.Stdout.Contains(fmt.Sprint("run ", run))
		})
		m.Close()
	}
}
