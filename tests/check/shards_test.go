package check_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/tests/check"
)

func TestShards(t *testing.T) {
	// own starts an owner of shard 0, and returns a function that ends it.
	own := func(s *check.Shards, token uint64) (*check.ShardOwner, func()) {
		relies := true
		return s.Own(0, "alpha", token, func() bool { return relies }), func() { relies = false }
	}
	notDone := &outcome.Error{Err: errors.New("refused"), Outcome: outcome.NotDone}

	// In each history, first has the token 5.
	tests := map[string]struct {
		history func(s *check.Shards, first *check.ShardOwner, end func())
		want    string
	}{
		"valid": {func(s *check.Shards, first *check.ShardOwner, end func()) {
			first.Handle("a", 0)
			s.Return("a", nil)
			s.Return("b", notDone)
			s.Return("c", errors.New("unknown"))

			slow := first.Write()
			end()
			second, _ := own(s, 6)
			second.Write()(11)
			slow(10)
			s.Own(0, "bravo", 4, func() bool { return false })
		}, ""},
		"overlap": {func(s *check.Shards, _ *check.ShardOwner, _ func()) {
			own(s, 6)
		}, "two owners"},
		"same token": {func(s *check.Shards, _ *check.ShardOwner, end func()) {
			end()
			own(s, 5)
		}, "does not grow"},
		"late write": {func(s *check.Shards, first *check.ShardOwner, end func()) {
			end()
			own(s, 6)
			first.Write()(10)
		}, "late write"},
		"writes out of order": {func(s *check.Shards, first *check.ShardOwner, end func()) {
			slow := first.Write()
			end()
			second, _ := own(s, 6)
			second.Write()(10)
			slow(11)
		}, "order of their tokens"},
		"wrong shard": {func(_ *check.Shards, first *check.ShardOwner, _ func()) {
			first.Handle("a", 1)
		}, "reached shard 0"},
		"call twice": {func(s *check.Shards, first *check.ShardOwner, _ func()) {
			first.Handle("a", 0)
			first.Handle("a", 0)
			s.Return("a", nil)
		}, "ran 2 times"},
		"not done, but ran": {func(s *check.Shards, first *check.ShardOwner, _ func()) {
			first.Handle("a", 0)
			s.Return("a", notDone)
		}, "ran 1 times"},
		"done, but did not run": {func(s *check.Shards, _ *check.ShardOwner, _ func()) {
			s.Return("a", nil)
		}, "ran 0 times"},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var s check.Shards
			first, end := own(&s, 5)
			test.history(&s, first, end)

			if err := s.Check(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}
