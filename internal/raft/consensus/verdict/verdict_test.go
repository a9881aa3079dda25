package verdict

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestJudge runs testdata/judge.txt. Each "judge" begins with a member that has the whole log. Each
// line is a duration and what holds during it:
//
//	writes=N    the cluster commits N entries per tick
//	stores=N    the member stores up to N per tick
//	lacks=N     it stores all but the last N
//	mute, disconnected, blocked, receiving, probing
//
// The output has each change of the verdict, and how long the member has failed at the end.
func TestJudge(t *testing.T) {
	const tick = 100 * time.Millisecond
	datadriven.RunTest(t, "testdata/judge.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		var j Judgement
		e, last := Evidence{Patience: time.Second, Match: 1000, Committed: 1000}, ""

		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			length, err := time.ParseDuration(words[0])
			if err != nil {
				t.Fatal(err)
			}

			for range length / tick {
				e = advance(t, e, tick, words[1:])
				j = Judge(j, e)
				if text := strings.TrimSpace(fmt.Sprint(j.Verdict, " ", j.Cause)); text != last {
					fmt.Fprintf(&out, "%v: %s\n", e.Now, text)
					last = text
				}
			}
		}
		return fmt.Sprintf("%sfailing for %v\n", &out, j.Failing)
	})
}

// advance returns the evidence one tick later.
func advance(t *testing.T, last Evidence, tick time.Duration, words []string) Evidence {
	e := Evidence{Now: last.Now + tick, Patience: last.Patience, Match: last.Match, Committed: last.Committed}
	e.Connected, e.Replicating = true, true
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		n, _ := strconv.ParseUint(value, 10, 64)
		switch name {
		case "writes":
			e.Committed += n
		case "stores":
			e.Match = min(e.Match+n, e.Committed)
		case "lacks":
			e.Match = max(e.Match, e.Committed-n)
		case "mute":
			e.Silence = last.Silence + tick
		case "disconnected":
			e.Connected = false
		case "blocked":
			e.Blocked = true
		case "receiving":
			e.Receiving = true
		case "probing":
			e.Replicating = false
		default:
			t.Fatalf("unknown word %q", word)
		}
	}
	return e
}
