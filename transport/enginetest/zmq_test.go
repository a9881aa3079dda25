//go:build cgo && libzmq

package enginetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/transporttest"
	"github.com/kith-go/kith/transport/zmq"
	"github.com/kith-go/kith/transport/zmtp"
)

// engines are both ZeroMQ engines: programs that use libzmq can talk to either.
var engines = map[string]constructor{"zmq": zmq.New, "zmtp": newZMTP}

func TestEngineZMQ(t *testing.T) {
	long.Test(t)
	t.Parallel()
	runEngine(t, zmq.New)
}

// TestContractZMQ runs the contract between nodes with this engine, and between nodes of which some use zmtp.
func TestContractZMQ(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for mode, key := range map[string]clusterkey.Key{"null": {}, "curve": clusterkey.New()} {
		for _, zmtpNodes := range []string{"", "alpha carol", "bravo"} {
			t.Run(fmt.Sprintf("%s/zmtp=%s", mode, zmtpNodes), func(t *testing.T) { contractZMQ(t, key, zmtpNodes) })
		}
	}
}

func contractZMQ(t *testing.T, key clusterkey.Key, zmtpNodes string) {
	transporttest.Run(t, transporttest.Suite{
		World: func(t *testing.T) transporttest.World {
			return newTCPNetwork(t, func(name, endpoint string) transport.Engine {
				kind := "zmq"
				if zmtpNodes != "" && strings.Contains(zmtpNodes, name) {
					kind = "zmtp"
				}
				return engines[kind](zmtp.Config{Endpoint: endpoint, Key: key})
			})
		},
		Seeds: 1,
	})
}
