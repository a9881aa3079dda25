package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith"
)

// build describes this program.
type build struct {
	Version  string `json:"version"`
	Go       string `json:"go"`
	Platform string `json:"platform"`

	// Revision and Time describe the commit, if the build has recorded it. Modified means that the
	// source differed from that commit.
	Revision string `json:"revision,omitempty"`
	Time     string `json:"time,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// describeBuild returns the description of this program with the settings of its build.
func describeBuild(settings []debug.BuildSetting) build {
	b := build{
		Version:  kith.Version,
		Go:       runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}

	for _, s := range settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "print the version of kith",
		Long:    "Prints the version of kith and of Go, and the commit it was built from, if known.",
		Example: "  kith version --json",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var settings []debug.BuildSetting
			if info, ok := debug.ReadBuildInfo(); ok {
				settings = info.Settings
			}

			b := describeBuild(settings)
			return a.print(b, func() {
				a.say("%s", strings.TrimSpace(fmt.Sprintf("kith %s %s %s %s", b.Version, b.Go, b.Platform, b.Revision)))
			})
		},
	}
}
