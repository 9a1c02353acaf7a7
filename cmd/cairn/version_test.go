package main

import (
	"runtime/debug"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestVersionOf(t *testing.T) {
	testnode.Parallel(t)
	installed := &debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}}
	checkout := &debug.BuildInfo{Main: debug.Module{Version: "(devel)"},
		Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef0123"}, {Key: "vcs.modified", Value: "true"}}}
	for _, c := range []struct {
		set  string
		info *debug.BuildInfo
		want string
	}{
		{"v9", installed, "v9"}, {unknownVersion, installed, "v1.2.3"}, {unknownVersion, checkout, "0123456789ab-dirty"},
		{unknownVersion, &debug.BuildInfo{}, unknownVersion}, {unknownVersion, nil, unknownVersion},
	} {
		if got := versionOf(c.set, c.info); got != c.want {
			t.Errorf("versionOf(%q, %v) = %q, want %q", c.set, c.info, got, c.want)
		}
	}
}

// TestVersionFlags checks all ways to print the version, including redis-server's.
func TestVersionFlags(t *testing.T) {
	testnode.Parallel(t)
	want := cairn(t, exitOK, "version")
	if !strings.HasPrefix(want, "cairn ") {
		t.Errorf("cairn version prints %q", want)
	}
	for _, args := range [][]string{{"--version"}, {"-v"}, {"server", "--version"}, {"server", "-v"}} {
		if got := cairn(t, exitOK, args...); got != want {
			t.Errorf("cairn %s: got %q, want %q", strings.Join(args, " "), got, want)
		}
	}
}
