package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

// tree writes the files into a new directory whose path contains a space.
func tree(t *testing.T, files fstest.MapFS) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "source tree")
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestTagsStartTheReleaseWorkflow(t *testing.T) {
	t.Parallel()
	workflow, err := os.ReadFile("../../.github/workflows/release.yml")
	if err != nil {
		t.Fatal(err)
	}
	var filters []string
	if err := json.Unmarshal(regexp.MustCompile(`(?s)^.*?tags: ([^\n]*).*`).ReplaceAll(workflow, []byte("$1")), &filters); err != nil {
		t.Fatal(err)
	}
	// GitHub's filters differ from regular expressions in these two characters.
	pattern := strings.NewReplacer(".", `\.`, "*", "[^/]*").Replace(strings.Join(filters, "|"))
	starts := regexp.MustCompile("^(" + pattern + ")$")
	for tag, want := range map[string]bool{"v1.2.3": true, "v1.2.3-rc.1": true, "v1.2.3-dev": false} {
		if got := starts.MatchString(tag); got != want {
			t.Errorf("tag %s starts the workflow: %t, want %t", tag, got, want)
		}
	}
}

// TestPublish runs publish.sh with a stand-in for gh that prints its arguments and input.
func TestPublish(t *testing.T) {
	const tag = `git init -q; git config user.name test; git config user.email test@example.com
git add CHANGELOG.md; git commit -qm release; git tag "$VERSION"
`
	script, err := os.ReadFile("publish.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, version, built, change, want string
		published                          bool
	}{
		{"release", "1.2.3", "1.2.3", "", "- SHA256SUMS cairn_1.2.3_image.tar\nFinal.\n", true},
		{"candidate", "1.2.3-rc.1", "1.2.3-rc.1", "", "--prerelease", true},
		{"no notes", "1.2.4", "1.2.4", "", "has no section", false},
		{"stale checksums", "1.2.3", "1.2.2", "", "dist does not hold", false},
		{"changed file", "1.2.3", "1.2.3", "echo >dist/cairn_1.2.3_image.tar", "FAILED", false},
		{"uncommitted change", "1.2.3", "1.2.3", "echo >>CHANGELOG.md", "differs from the tag", false},
		{"later commit", "1.2.3", "1.2.3", "git commit --allow-empty -m later", "differs from the tag", false},
		{"no tag", "1.2.3", "1.2.3", "git tag -d v1.2.3", "differs from the tag", false},
		{"second tag", "1.2.3", "1.2.3", "git tag -m candidate v1.2.3-rc.1", "Final.", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			const emptySum = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
			image := "cairn_" + c.built + "_image.tar"
			dir := tree(t, fstest.MapFS{
				"tools/packages/publish.sh":  {Data: script},
				"gh":                         {Data: []byte("#!/bin/sh\necho \"$@\"; cat\n"), Mode: 0o755},
				"CHANGELOG.md":               {Data: []byte("## 1.2.3\nFinal.\n## 1.2.3-rc.1\nCandidate.\n")},
				"dist/SHA256SUMS":            {Data: []byte(emptySum + "  " + image + "\n")},
				"dist/" + image:              {},
				"dist/cairn_1.0.0_image.tar": {},
			})
			cmd := exec.CommandContext(t.Context(), "bash", "-ec", tag+c.change+"\nbash tools/packages/publish.sh")
			cmd.Dir = dir
			cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "VERSION=v" + c.version}
			out, err := cmd.CombinedOutput()
			if (err == nil) != c.published || !strings.Contains(string(out), c.want) {
				t.Errorf("got %v and %q, want %q", err, out, c.want)
			}
		})
	}
}

// TestCandidateFileNames checks that GitHub will not rename the files that SHA256SUMS lists.
func TestCandidateFileNames(t *testing.T) {
	t.Parallel()
	at := time.Unix(1700000000, 0)
	r := release{
		root: filepath.Join("..", ".."), out: t.TempDir(), scratch: t.TempDir(),
		version: newVersion("v1.2.3-rc.1", at), time: at,
		texts: texts{"cairn.conf": []byte("# bind x\n# dir x\n# logfile x\n")},
	}
	for _, kind := range []string{"deb", "rpm"} {
		name, err := r.install(kind, built{platform: platform{"linux", "arm64"}}, nil)
		if err != nil || !strings.Contains(name, "1.2.3.rc.1") {
			t.Errorf("got the name %q: %v", name, err)
		}
	}
}

// TestSourceArchive checks that a source tree takes nothing from an enclosing repository.
func TestSourceArchive(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "")
	if v, _, err := identify(".", ""); err == nil {
		t.Errorf("got the version %s for a directory without .git", v.name)
	}
}
