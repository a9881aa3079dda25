package scrape

import (
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
)

// findings sends the findings of the node by code. Each code has series for at most maxPeers
// subjects.
func (o *output) findings(s kith.Status) {
	type series struct{ code, level, subject string }
	counts, subjects, warnings := make(map[series]int), make(map[string]int), 0
	for _, f := range s.Findings {
		key := series{f.Code, f.Level, strings.ToValidUTF8(f.Subject, "?")}
		if counts[key] == 0 {
			if subjects[f.Code]++; subjects[f.Code] > maxPeers {
				key.subject = others
			}
		}
		counts[key]++
		warnings += truth(f.Level == kithtype.LevelWarning)
	}

	for key, n := range counts {
		gauge(o, "kith_findings", "Findings of this node; kith status describes them.", n,
			"code", key.code, "level", key.level, "subject", key.subject)
	}
	gauge(o, "kith_problems", "Findings of this node that fail kith status.", len(s.Problems))
	gauge(o, "kith_warnings", "Findings of this node that are warnings.", warnings)
}
