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
	"sync"
	"testing"
)

// Released is the commit of the last release, which this build must be able to take the place of.
const Released = "4c2ce1580511764ad086a950612a33ec473307ef"

// ReleasedSource returns a folder with the sources of the last release, from the repository's
// history. The folder is the test's own.
func ReleasedSource(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if err := releasedSource(dir); err != nil {
		noRelease(t, err)
	}
	return dir
}

// errNoHistory: a shallow clone, or sources without a repository, have no release to compare with.
var errNoHistory = errors.New("the commit of the last release is not there")

// noRelease skips the test where there is no history, also where peers are required.
func noRelease(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, errNoHistory) {
		t.Skip(err)
	}
	Missing(t, "the last release can't be had: %v", err)
}

func releasedSource(dir string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	git := func(args ...string) *exec.Cmd {
		cmd := exec.Command("git", append([]string{"-c", "safe.directory=*"}, args...)...)
		cmd.Dir = root
		return cmd
	}
	if err := git("cat-file", "-e", Released+"^{commit}").Run(); err != nil {
		return fmt.Errorf("%w: %w", errNoHistory, err)
	}
	cmd := git("archive", "--format=tar", Released)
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

var buildReleased = sync.OnceValues(func() (path string, err error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	path = filepath.Join(root, "bin", "test", "cairn-"+Released[:7])
	if _, err := os.Stat(path); err == nil { // a release never changes
		return path, nil
	}
	dir, err := os.MkdirTemp("", "cairn-released")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := releasedSource(dir); err != nil {
		return "", err
	}
	return path, buildCairn(dir, path, "", "off")
})

// ReleasedBinary returns the path of the last release's program, built from the repository's
// history.
func ReleasedBinary(t testing.TB) string {
	t.Helper()
	path, err := buildReleased()
	if err != nil {
		noRelease(t, err)
	}
	return path
}
