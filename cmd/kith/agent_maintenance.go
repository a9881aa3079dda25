package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/node/systemd"
)

// maintenanceVariable keeps an agent from starting its node. Commands that change a state directory
// need it unlocked, but stopping the agent would stop the container, in which it is process 1.
const maintenanceVariable = "KITH_MAINTENANCE"

// maintenanceTimeout limits a connection to the health port during maintenance.
const maintenanceTimeout = 5 * time.Second

// isOff reports whether the value of a variable turns its feature off.
func isOff(value string) bool {
	return slices.Contains([]string{"", "0", "f", "false", "n", "no", "off", "disabled"}, strings.ToLower(strings.TrimSpace(value)))
}

// waitInMaintenance blocks until ctx ends. It reads no file, so it also works where the node cannot
// start. With --health, the agent reports that it is alive but not ready.
func (a *app) waitInMaintenance(ctx context.Context, o agentOptions, reason string) error {
	log, err := a.newLogger(o.logLevel, o.logFormat)
	if err != nil {
		return usageError(err)
	}
	const status = "maintenance: no node runs until the agent starts without $" + maintenanceVariable
	log.Warn(status, "reason", reason)
	defer systemd.Idle(ctx, status).Close(nil)

	if o.api.HealthAddr == "" {
		<-ctx.Done()
		return nil
	}

	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", o.api.HealthAddr)
	if err != nil {
		return fmt.Errorf("--health: %w", err)
	}
	server := &http.Server{
		Handler:      http.HandlerFunc(serveMaintenance),
		ReadTimeout:  maintenanceTimeout,
		WriteTimeout: maintenanceTimeout,
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()

	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("--health: %w", err)
	}
	return nil
}

// serveMaintenance fails for /readyz and /metrics, so that clients stay away and alerts fire.
func serveMaintenance(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/livez" {
		http.Error(w, "no node runs, because $"+maintenanceVariable+" is set", http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintln(w, `{"alive":true}`)
}
