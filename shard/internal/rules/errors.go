package rules

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// ErrLoadTimeout is the cause of a load that was given up. Package shard exports it.
var ErrLoadTimeout = errors.New("shard: loading took too long")

// maxErrorBytes limits an error in a record.
const maxErrorBytes = 600

// FailurePrefix returns the beginning of each result of [DescribeFailure] for a shard.
func FailurePrefix(index int) string { return fmt.Sprintf("shard %d: ", index) }

// DescribeFailure returns an error as one line for a record. A long one loses its middle, because
// the remedy comes last.
func DescribeFailure(index int, err error) string {
	text := strings.TrimPrefix(err.Error(), "shard: ")
	text, _, _ = strings.Cut(text, "\ngoroutine ") // the log has the stack
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes/2] + " … " + text[len(text)-maxErrorBytes/2:]
	}
	return FailurePrefix(index) + strings.ToValidUTF8(text, "")
}

// NotLoaded returns the [ErrLoadTimeout] of a load that has taken so long.
func NotLoaded(elapsed time.Duration) error {
	return fmt.Errorf("%w: its function has not called Handle or Draining within %v", ErrLoadTimeout, elapsed.Round(time.Millisecond))
}
