package testnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

var buildOnce = sync.OnceValues(Build)

// Binary returns the path of the cairn binary, building it on the first call. CAIRN_BINARY
// overrides the path.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Build compiles cairn into the module's bin/test and returns the binary's path. It disables
// profile-guided optimization so that the binary and the tests share the build cache.
func Build() (string, error) { return buildCheckout("cairn", "-pgo=off") }

// BuildRelease is like Build but uses the release settings, for benchmarks.
func BuildRelease() (string, error) { return buildCheckout("release/cairn", "-pgo=auto") }

func buildCheckout(name string, flags ...string) (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	if err := openSources(root); err != nil {
		return "", err
	}
	if path := os.Getenv("CAIRN_BINARY"); path != "" {
		return filepath.Abs(path)
	}
	path := filepath.Join(root, "bin", "test", name)
	lock, err := lockFile(path+".lock", true)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return path, buildCairn(root, path, flags...)
}

// openSources opens every directory of the product's source. This makes source changes invalidate
// cached test results: "go test" tracks the files and directories that the test process opens, but
// not those that "go build" reads.
func openSources(root string) error {
	for _, name := range []string{"go.mod", "engine", "server", "cluster", "replication", "cmd"} {
		err := filepath.WalkDir(filepath.Join(root, name), func(_ string, d fs.DirEntry, err error) error {
			if err == nil && d.Name() == "testdata" {
				return fs.SkipDir
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// buildCairn compiles cairn from the given module directory. The caller holds the lock for path, so
// that the test processes of several packages build it once.
func buildCairn(module, path string, flags ...string) error {
	// The rename keeps the path valid for the tests that already use the binary.
	temp := path + ".new"
	os.Remove(temp)
	defer os.Remove(temp)
	// If the output file exists and is up to date, go build skips the link step.
	_ = os.Link(path, temp)
	cmd := exec.Command("go", append(append([]string{"build", "-o", temp}, flags...), "./cmd/cairn")...)
	cmd.Dir = module
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building cairn: %w\n%s", err, out)
	}
	return os.Rename(temp, path)
}

// ModuleRoot returns the nearest directory at or above the working directory that contains go.mod.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.mod at or above the working directory")
		}
		dir = parent
	}
}
