package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// version holds a release's version as the binary prints it and in a form that package managers can
// order.
type version struct{ name, ordered string }

// gitDescribePattern matches the output of git describe after a release tag: tag, commit count and
// hash.
var gitDescribePattern = regexp.MustCompile(`^v?(\d+\.\d+\.\d+(?:-rc\.\d+)?)-(\d+)-g([0-9a-f]+)(-dirty)?$`)

// untaggedPattern matches the Makefile's name for a commit that follows no tag: the version in the
// source, and the hash.
var untaggedPattern = regexp.MustCompile(`\+([0-9a-f]{12,}(?:-dirty)?)$`)

var tagged = regexp.MustCompile(`^v?(\d+\.\d+\.\d+([-+].*)?)$`)

// newVersion returns the version for name. Commits after a release sort after that release; commits
// that follow no tag sort by time.
func newVersion(name string, at time.Time) version {
	v := version{name: name}
	if m := untaggedPattern.FindStringSubmatch(name); m != nil {
		name = m[1]
	}
	if m := gitDescribePattern.FindStringSubmatch(name); m != nil {
		v.ordered = fmt.Sprintf("%s+%s.g%s", m[1], m[2], m[3])
	} else if m := tagged.FindStringSubmatch(name); m != nil {
		v.ordered = m[1]
	} else {
		v.ordered = "0.0.0+" + at.Format("20060102150405") + "." + strings.ReplaceAll(name, "-", ".")
	}
	return v
}

// identify returns the version and commit time of the source tree. SOURCE_DATE_EPOCH supplies the
// time if there is no repository.
func identify(root, name string) (version, time.Time, error) {
	seconds := os.Getenv("SOURCE_DATE_EPOCH")
	if seconds == "" {
		out, err := git(root, "log", "-1", "--format=%ct")
		if err != nil {
			return version{}, time.Time{}, fmt.Errorf("failed to get the commit time; outside a repository, set SOURCE_DATE_EPOCH: %w", err)
		}
		seconds = out
	}
	epoch, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return version{}, time.Time{}, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	if name == "" {
		if name, err = git(root, "describe", "--tags", "--match", "v[0-9]*", "--always", "--dirty"); err != nil {
			return version{}, time.Time{}, fmt.Errorf("failed to get the version from git; pass -version: %w", err)
		}
	}
	at := time.Unix(epoch, 0).UTC()
	return newVersion(name, at), at, nil
}

// git runs git in the repository, which may belong to another user. With --git-dir, an unpacked
// source archive does not use an enclosing repository.
func git(root string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-c", "safe.directory=*", "--git-dir=.git"}, args...)...)
	cmd.Dir = root
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}
