package main

import (
	"fmt"
	"runtime/debug"
	"strings"
)

// sourceVersion identifies builds that have no tag to go by. Between releases, it is the next
// version followed by "-dev". The Makefile reads this declaration.
const sourceVersion = "v1.0.0-rc.1"

// version is set by make, with -ldflags "-X main.version=…".
var version string

type versionCmd struct{}

func (versionCmd) Run(out *output) error {
	fmt.Fprintf(out.stdout, "cairn %s\n", programVersion())
	return nil
}

func programVersion() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(version, info)
}

// versionOf returns the version set by make, the module version that the go command recorded, or
// sourceVersion, in that order of preference. info may be nil.
func versionOf(set string, info *debug.BuildInfo) string {
	if set != "" {
		return set
	}
	if info == nil || !strings.HasPrefix(info.Main.Version, "v") {
		return sourceVersion
	}
	// A commit that follows no tag has the pseudo-version v0.0.0-TIME-COMMIT.
	if rest, untagged := strings.CutPrefix(info.Main.Version, "v0.0.0-"); untagged {
		_, commit, _ := strings.Cut(rest, "-")
		return sourceVersion + "+" + strings.Replace(commit, "+dirty", "-dirty", 1)
	}
	return info.Main.Version
}
