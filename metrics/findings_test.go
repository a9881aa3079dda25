package metrics_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
)

// cutOffNode cannot reach 100 peers, and has two findings about each.
type cutOffNode struct{ fakeNode }

func (n cutOffNode) Status() kith.Status {
	s := n.fakeNode.Status()
	for i := range 200 {
		s.Findings = append(s.Findings, kithtype.Finding{Code: "peer-unreachable", Level: "problem", Subject: fmt.Sprint("n", i%100)})
	}
	return s
}

func TestFindingsAreBounded(t *testing.T) {
	text := scrape(cutOffNode{})
	for _, want := range []string{
		`kith_findings{code="peer-unreachable",level="problem",subject="n15"} 2`,
		`kith_findings{code="peer-unreachable",level="problem",subject="(others)"} 168`,
		`kith_findings{code="zone-single",level="warning",subject="a"} 1`,
		`kith_warnings 1`,
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
}
