package rules

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// ErrLoadTimeout is the cause with which a slow load is canceled. Package shard exports it.
var ErrLoadTimeout = errors.New("shard: loading took too long")

// maxErrorBytes limits the length of an error's text in a worker's record.
const maxErrorBytes = 600

// FailurePrefix returns the beginning of each result of [DescribeFailure] for a shard.
func FailurePrefix(index int) string { return fmt.Sprintf("shard %d: ", index) }

// DescribeFailure returns an error as one line for a worker's record. It shortens a long text in
// the middle, because the remedy comes last.
func DescribeFailure(index int, err error) string {
	text := strings.TrimPrefix(err.Error(), "shard: ")
	text, _, _ = strings.Cut(text, "\ngoroutine ") // the log has the stack
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes/2] + " … " + text[len(text)-maxErrorBytes/2:]
	}
	return FailurePrefix(index) + strings.ToValidUTF8(text, "")
}

// NotLoaded returns an error that wraps [ErrLoadTimeout], for a load that has not finished within
// the given time.
func NotLoaded(elapsed time.Duration) error {
	return fmt.Errorf("%w: its function has not called Handle or Draining within %v", ErrLoadTimeout, elapsed.Round(time.Millisecond))
}
