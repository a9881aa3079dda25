package main

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtype"
)

func TestFindingLines(t *testing.T) {
	missing := client.Finding{Summary: "bravo does not run", Detail: "nothing listens", Advice: "If it is gone, run", Command: "kith peers remove bravo"}
	for _, tt := range []struct {
		finding  client.Finding
		terminal bool
		want     string
	}{
		{missing, false, "bravo does not run: nothing listens. If it is gone, run: `kith peers remove bravo`"},
		{missing, true, "bravo does not run: nothing listens. If it is gone, run:\n$ kith peers remove bravo"},
		{client.Finding{Summary: "This node has ended", Advice: "Start it", Reporters: kithtype.NewNodeSet("alpha")}, true, "alpha: This node has ended. Start it."},
		{client.Finding{Text: "alpha: from 0.13.0; upgrade", Cause: "from 0.13.0", Remedy: "upgrade"}, true, "alpha: from 0.13.0; upgrade"},
	} {
		a := &app{terminal: tt.terminal}
		if got := strings.Join(a.findingLines(tt.finding), "\n"); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
