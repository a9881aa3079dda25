// Package drain has the time limits of a stop.
package drain

import "time"

// DefaultTimeout is how long work in progress may continue after a stop, unless it is configured.
const DefaultTimeout = 2 * time.Second
