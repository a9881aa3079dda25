//lint:file-ignore SA1019 This file tests the deprecated names.

package lock_test

import (
	"context"
	"errors"
	"testing"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/lock"
)

func TestDeprecatedBreak(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, n := nodes(t, 2)
		ctx := t.Context()
		held, other := must(n[0].Lock("l").Acquire(ctx)), n[1].Lock("l")

		_, err := other.TryAcquire(ctx)
		e, ok := errors.AsType[*lock.HeldError](err)
		if !ok || e.Owner.Token != held.Token() {
			t.Fatalf("got %#v", err)
		}

		if err := other.Break(ctx, e.Owner.Token); err != nil {
			t.Fatal(err)
		}
		<-held.Context().Done()
		if cause := context.Cause(held.Context()); cause != lock.ErrBroken {
			t.Errorf("the cause is %v", cause)
		}
		wantError(t, other.Break(ctx, held.Token()+100), lock.ErrNotHeld, outcome.NotDone)
	})
}
