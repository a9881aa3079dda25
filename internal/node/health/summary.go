package health

import (
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

// Summary says in a few words what a node waits for, or else which role it has. Every user of the
// machine may read it, so it quotes no error of the program: those can contain keys and values.
// s must have its Consensus.
func Summary(s kithtype.Status) string {
	var missing, waits []string
	for _, f := range s.Findings {
		switch {
		case f.Code == peerMissing.code:
			missing = append(missing, f.Cause)
		case f.Code == conditionUnmet.code:
			waits = append(waits, strings.ToLower(f.Summary[:1])+f.Summary[1:]) // without the error of the check
		case f.Unready:
			waits = append(waits, f.Cause)
		}
	}

	c := s.Consensus
	if c.Leader == "" {
		waits = append(waits, missing...) // they say why, for example that the keys differ
	}

	var text string
	switch {
	case len(waits) > 0:
		return "not ready: " + strings.Join(waits, "; ")
	case c.Leader == "":
		return "not ready: there is no leader yet"
	case c.State == "leader":
		text = s.Name + " is the leader"
	default:
		text = fmt.Sprintf("%s is %s of the leader %s", s.Name, withArticle(c.State), c.Leader)
	}

	if n := len(s.Problems); n > 0 {
		text += fmt.Sprintf("; `kith status` shows %s", phrase.Count(n, "problem"))
	}
	return text
}

func withArticle(state string) string {
	if state == "observer" {
		return "an " + state
	}
	return "a " + state
}
