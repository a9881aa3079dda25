package main

import (
	"errors"
	"flag"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("msg", registry.Main, run) }

// options contains the values of all flags.
type options struct {
	*harness.Options
	peers int
	cgo   string // path of a build with cgo; "" for this program
}

func parse(args []string) (*options, error) {
	var o options
	flags := flag.NewFlagSet("msg", flag.ContinueOnError)
	flags.IntVar(&o.peers, "peers", 100, "number of peers of the node whose costs per peer are measured")
	flags.StringVar(&o.cgo, "cgo", "", "`path` of a build of this program with cgo, which runs the systems zmq and libzmq")
	var err error
	if o.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    allSystems,
		Others:     []string{binarySystem, bareSystem},
		Conns:      1, // as in kith
		Kills:      20,
		KillTarget: "a peer",
		Quick:      map[string]string{"time": "300ms", "rounds": "1", "kills": "1", "peers": "5"},
		QuickHelp:  "1 and 64 callers and, unless set, -time 300ms, -rounds 1, -kills 1, -peers 5",
	}, args); err != nil {
		return nil, err
	}
	if o.peers < 1 {
		return nil, errors.New("-peers must be positive")
	}
	return &o, nil
}
