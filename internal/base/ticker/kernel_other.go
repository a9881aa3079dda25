//go:build !linux

package ticker

import (
	"context"
	"errors"
	"time"
)

// kernelTimer exists only on Linux.
type kernelTimer struct{}

func newKernelTimer(context.Context) *kernelTimer { return nil }

func (*kernelTimer) sleepUntil(time.Time) error { return errors.ErrUnsupported }

func (*kernelTimer) close() {}
