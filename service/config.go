package service

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/kith-go/kith/internal/api/registration"
)

// Defaults of [Config].
const (
	// DefaultInterval is Config.Interval when that is 0.
	DefaultInterval = time.Second
	// DefaultTimeout is Config.Timeout when that is 0.
	DefaultTimeout = 3 * time.Second
	// DefaultFailures is Config.Failures when that is 0.
	DefaultFailures = 3
)

// Config describes an instance of a service. Only Address is required.
type Config struct {
	// Address is the host:port that others dial, with an IP address or a host name. An address to
	// listen on, such as ":8080" or "0.0.0.0:8080", is invalid.
	Address string
	// Labels describe the instance. Names consist of letters, digits and "_", and do not begin with
	// a digit. Values are text without control characters. The limit is 4 KiB in all.
	Labels map[string]string

	// Health returns nil if the instance can take requests. If Health is nil, the instance is always
	// healthy. The instance serves after one success, and withdraws when Failures calls in a row
	// return an error, panic or exceed Timeout; see also [ErrMaintenance]. Anyone who may read the
	// cluster's state can see the text of the error, which is updated once a minute.
	//
	// Health is called in a goroutine of its own, and never twice at the same time. Its context ends
	// after Timeout, and with Close, which does not wait for it.
	Health func(context.Context) error
	// Interval is the pause between calls of Health, and Timeout the limit of one call. They default
	// to one second and three seconds.
	Interval, Timeout time.Duration
	// Failures is how many calls of Health must fail in a row before the instance withdraws; 0
	// means three.
	Failures int

	// TTL is how long an instance of a client stays listed after its program has died or was cut
	// off; 0 means five seconds. An instance of a node ends with the node's session instead.
	TTL time.Duration
	// Logger receives a record when the instance withdraws, is lost, or returns. The default is the
	// node's logger; a client has no default, and logs nothing.
	Logger *slog.Logger
}

// record returns the record that the cluster stores for the instance, or an error if c or the name
// is invalid.
func (c Config) record(name string) (registration.Record, error) {
	if err := registration.CheckName(name); err != nil {
		return registration.Record{}, err
	}
	if c.Interval < 0 || c.Timeout < 0 || c.TTL < 0 || c.Failures < 0 {
		return registration.Record{}, errors.New("the interval, the timeout, the TTL or the number of failures is negative")
	}
	return registration.New(c.Address, c.Labels)
}
