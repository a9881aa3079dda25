package main

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtype"
)

func TestAgentQuota(t *testing.T) {
	t.Parallel()
	for _, size := range []string{"", "0", "default", "1023", "2TiB", "96m"} {
		cli(t, "agent", "--standalone", "--quota", size).want(t, exitUsage, "1KiB to 1TiB")
	}

	agent := launch(t, t.TempDir(), "agent", "--json", "--standalone", "--http", "127.0.0.1:0", "--quota", "96MiB")
	api := agent.ready(t).HTTP
	wait.Until(t, "the quota is set", func() bool {
		return decode[kithtype.Limits](t, cli(t, "limits", "--json", "--api", api).want(t, exitOK).out).StateBytes == 96<<20
	})
}
