package service

import (
	"context"
	"iter"
	"log/slog"
	"time"
)

// Backend connects a [Registry] to a node or a client. It exists for packages kith and client, and
// may gain fields. All fields are required, and the functions must be safe for concurrent use.
type Backend struct {
	// Get, List and Watch do the work of the methods of Registry. If stale is true, they read
	// without a majority. Watch may repeat views.
	Get   func(ctx context.Context, name string, stale bool) (View, error)
	List  func(ctx context.Context, stale bool) ([]View, error)
	Watch func(ctx context.Context, name string) iter.Seq2[View, error]

	// Join adds a member to a group. It blocks until that is committed or ctx ends. ttl is
	// Config.TTL.
	Join func(ctx context.Context, group, name string, data []byte, ttl time.Duration) (Member, error)
	// Temporary reports whether Join may succeed later after this error.
	Temporary func(error) bool

	// Go runs keep in a goroutine, or returns why the owner takes no more registrations. The context
	// ends when the owner stops. While keep runs, the owner calls problems to get the problems for
	// its status.
	Go func(keep func(context.Context), problems func() []string) error
	// Logger is the default of Config.Logger.
	Logger *slog.Logger
}

// Member is a member of a group that Backend.Join has added.
type Member struct {
	// Context ends when the membership can no longer be relied on.
	Context context.Context
	// Update replaces the member's data.
	Update func(ctx context.Context, data []byte) error
	// Leave removes the member. It also returns nil if the member was already lost. It may be called
	// again.
	Leave func(ctx context.Context) error
}
