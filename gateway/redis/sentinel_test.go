package redis

import (
	"io"
	"testing"
)

func TestChooseMaster(t *testing.T) {
	names := func(master string, epoch uint64) answer { return answer{master: master, epoch: epoch} }
	failed := answer{err: io.EOF}

	for _, tt := range []struct {
		what          string
		answers       []answer
		current, want string
	}{
		{"the first answer", []answer{failed, names("a", 0)}, "", "a"},
		{"no answer", []answer{failed}, "a", "a"},
		{"one knows of a failover", []answer{names("a", 1), names("a", 1), names("b", 2)}, "a", "b"},
		{"one has missed it", []answer{names("a", 1), names("b", 2), failed}, "b", "b"},
		{"a tie without epochs", []answer{names("a", 0), names("b", 0)}, "b", "b"},
		{"a majority without epochs", []answer{names("a", 0), names("b", 0), names("b", 0)}, "a", "b"},
	} {
		if got := chooseMaster(tt.answers, tt.current); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.what, got, tt.want)
		}
	}
}

// A Sentinel that only others have named is asked until they forget it.
func TestSentinelsAreForgotten(t *testing.T) {
	target, err := parseURL("redis://one?master_name=jobs")
	if err != nil {
		t.Fatal(err)
	}
	const one, two = "one:26379", "two:26379"
	failed := answer{err: io.EOF}

	for i, step := range []struct {
		address string
		answer  answer
		again   bool
	}{
		{one, answer{master: "a", sentinels: []string{two}}, true},
		{two, failed, true},
		{one, failed, true},
		{two, failed, true},
		{one, answer{master: "a"}, true},
		{two, failed, false},
	} {
		if again := target.sentinels.record(step.address, step.answer); again != step.again {
			t.Errorf("step %d: asked again: %v", i, again)
		}
	}
}
