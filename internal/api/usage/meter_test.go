package usage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

func set(key string, bytes int) *statepb.Command {
	txn := &statepb.Txn{Then: []*statepb.Op{{Key: key, Value: make([]byte, bytes)}}}
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: txn}}
}

func TestNamesOfKeys(t *testing.T) {
	for key, want := range map[string]string{
		"a/b/c/d":                       "[{a/ 1 5} {a/b/ 1 5}] []",
		"/a/b":                          "[{/a/ 1 5}] []",
		"user:7":                        "[{user: 1 5}] []",
		"job-17":                        "[{job- 1 5}] []",
		"kith/journals/a%2Fb/16/3/head": "[] [{a/b/3 1 5}]",
	} {
		var m Meter
		m.AddCommand(set(key, 5))
		if u := m.Usage("alpha"); fmt.Sprint(u.Prefixes, u.Shards) != want {
			t.Errorf("%s counts as %v, want %s", key, u, want)
		}
	}
}

func TestHeavyNameAmongMany(t *testing.T) {
	var r Ranking
	for i := range 20_000 {
		r.Add(fmt.Sprint(i, strings.Repeat("x", 300)), 0)
		if i >= 10_000 && i%10 == 0 {
			r.Add("heavy", 0)
		}
	}

	top := r.top()
	if top[0].Name != "heavy" || top[0].Calls < 990 || top[0].Calls > 1000 {
		t.Errorf("the heaviest is %v", top[0])
	}
	if len(r.current) > maxNames || len(top[1].Name) > maxNameBytes {
		t.Errorf("%d names of %d bytes are kept", len(r.current), len(top[1].Name))
	}
}

func TestLastMinute(t *testing.T) {
	var m Meter
	for range 10 {
		m.Rotate()
		m.AddCommand(set("a/b", 1))
	}

	sum := Sum([]kithtype.Usage{m.Usage("alpha"), m.Usage("bravo")})
	if got := fmt.Sprint(sum.Nodes, sum.Prefixes); got != "[{alpha 6 6} {bravo 6 6}] [{a/ 12 12}]" {
		t.Error(got)
	}
}

func BenchmarkAddCommand(b *testing.B) {
	for _, format := range []string{"users/%d", "users/%d/name"} {
		b.Run(format, func(b *testing.B) {
			var m Meter
			var commands [1024]*statepb.Command
			for i := range commands {
				commands[i] = set(fmt.Sprintf(format, i), 100)
			}
			for i := 0; b.Loop(); i++ {
				m.AddCommand(commands[i%len(commands)])
			}
		})
	}
}
