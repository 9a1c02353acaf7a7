package testnode

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

// A Release is a commit whose data directories and backups this build must open.
type Release string

const (
	// Format2Release is the first release with data format 2.
	Format2Release Release = "009feef1dbc102048dbc86869f1dbc181a3e50e6"
	// Format3Release is the first release with data format 3.
	Format3Release Release = "900e4e4d05e9f9f3ae12d01b250158cba7821f39"
	// LastRelease is the only release that can be in a cluster with this build.
	LastRelease Release = "a816b5833ee000cc88f03a5444bf7addd1191ef8"
)

// Releases lists the releases that have fixtures, oldest first.
var Releases = []Release{
	"4c2ce1580511764ad086a950612a33ec473307ef",
	"8419347df7b0262f12125c2ad0dacca8fbf36224",
	Format2Release, Format3Release, LastRelease,
}

// String returns the abbreviated commit.
func (r Release) String() string { return string(r[:7]) }

// Source extracts the source of the release from the Git history into a temporary directory of the
// test, and returns the directory.
func (r Release) Source(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if err := r.extract(dir); err != nil {
		Missing(t, "failed to get release %s: %v", r, err)
	}
	return dir
}

func (r Release) extract(dir string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	git := func(args ...string) *exec.Cmd {
		cmd := exec.Command("git", append([]string{"-c", "safe.directory=*"}, args...)...)
		cmd.Dir = root
		return cmd
	}
	if err := git("cat-file", "-e", string(r)+"^{commit}").Run(); err != nil {
		return fmt.Errorf("commit %s is not in the Git history (in a shallow clone, run `git fetch --unshallow`): %w", r, err)
	}
	cmd := git("archive", "--format=tar", string(r))
	var problem bytes.Buffer
	cmd.Stderr = &problem
	archive, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w %s", err, bytes.TrimSpace(problem.Bytes()))
	}
	return untar(bytes.NewReader(archive), dir)
}

func untar(r io.Reader, dir string) error {
	for files := tar.NewReader(r); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		content, err := io.ReadAll(files)
		if err == nil {
			err = os.WriteFile(path, content, 0o644)
		}
		if err != nil {
			return err
		}
	}
}

// Build is like Binary, for use outside tests. It keeps the binary in the user's cache directory,
// because a release never changes and all checkouts can share it.
func (r Release) Build() (string, error) {
	cache := userCache
	if cache == "" || os.MkdirAll(filepath.Join(cache, "cairn-ci"), 0o755) != nil { // no usable HOME
		cache = filepath.Join(os.TempDir(), fmt.Sprintf("cache-%d", os.Getuid()))
	}
	path := filepath.Join(cache, "cairn-ci", "releases", string(r)+"-"+runtime.GOOS+"-"+runtime.GOARCH, "cairn")
	lock, err := lockFile(path+".lock", true)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	dir, err := os.MkdirTemp("", "cairn-released")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := r.extract(dir); err != nil {
		return "", err
	}
	return path, buildCairn(dir, path, "-pgo=off")
}

// releaseBuilds maps each Release to the function that builds it once.
var releaseBuilds sync.Map

// Binary builds the release from the Git history and returns the path of the binary. A build takes
// minutes of CPU time, so only soak runs and the writing of fixtures may use any but LastRelease.
func (r Release) Binary(t testing.TB) string {
	t.Helper()
	needsMoreThanGo(t, "an earlier release")
	build, _ := releaseBuilds.LoadOrStore(r, sync.OnceValues(r.Build))
	path, err := build.(func() (string, error))()
	if err != nil {
		Missing(t, "failed to get release %s: %v", r, err)
	}
	return path
}

// ReleasedBinary returns the binary of LastRelease.
func ReleasedBinary(t testing.TB) string {
	t.Helper()
	return LastRelease.Binary(t)
}
