package locate

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/peers"
)

// listOf returns a list with the hosts from first to last. The machine of the tests is host 1.
func listOf(first, last int, port uint16) *peers.Peers {
	list := new(peers.Peers)
	for i := first; i <= last; i++ {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i), Name: fmt.Sprint("n", i), IPAddr: fmt.Sprint("10.9.0.", i), Port: port})
	}
	return list
}

func TestFirstAnswerBesideEtc(t *testing.T) {
	one, three := listOf(1, 1, 6000), listOf(1, 3, 6000)
	for name, tt := range map[string]struct {
		file, answer *peers.Peers
		before       string // steps
		settings     string
		refused      bool
	}{
		"one of three":          {file: three, answer: one, refused: true},
		"one of seven":          {file: listOf(1, 7, 6000), answer: one, refused: true},
		"another one of three":  {file: three, answer: listOf(2, 2, 6000), refused: true},
		"a new directory":       {file: three, answer: one, settings: "dir=/data", refused: true},
		"beside another member": {file: three, answer: one, before: "server /b web/1:6100;key /k k2;start url=/b keyfile=/k", refused: true},

		"one of two":             {file: listOf(1, 2, 6000), answer: one},
		"two of seven":           {file: listOf(1, 7, 6000), answer: listOf(1, 2, 6000)},
		"not in the file":        {file: listOf(2, 4, 6000), answer: one},
		"a neighbor's file":      {file: listOf(1, 3, 6100), answer: one},
		"an invalid file":        {answer: one},
		"a named file":           {file: three, answer: one, settings: "path=/srv/own.json"},
		"an observer":            {file: three, answer: one, settings: "observer"},
		"a member":               {file: three, answer: one, before: "start"},
		"a member's directory":   {file: three, answer: one, before: "start dir=/data", settings: "dir=/data"},
		"alone in memory before": {file: three, answer: one, before: "start url=/a"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine()
			m.write(abs("/etc/peers.json"), tt.file)
			m.served["/a"] = tt.answer
			for step := range strings.SplitSeq("key /etc/key k1;"+tt.before, ";") {
				if step != "" && m.do(step) == "fails" {
					t.Fatal(step, "fails")
				}
			}

			f := m.survey(strings.Fields("url=/a " + tt.settings))
			err := f.checkFirstAnswer(tt.answer)
			if errors.Is(err, peers.ErrShrink) != tt.refused {
				t.Fatalf("got %v, want refused: %v", err, tt.refused)
			}

			f.Served = &Served{Err: err}
			if d, err := Decide(f); tt.refused && (err != nil || d.Start != tt.file || d.Copy.Path == f.Last) {
				t.Errorf("the node starts with %v and the copy %s, %v", d.Start, d.Copy.Path, err)
			}
		})
	}
}
