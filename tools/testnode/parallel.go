package testnode

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// permits is the number of parallel tests that may run processes at the same time, in all packages
// together. Such tests mostly wait, so there are several for each processor.
var permits = 3 * runtime.NumCPU()

// permitDir contains a lock file for each permit.
var permitDir = filepath.Join(os.TempDir(), fmt.Sprintf("cairn-test-permits-%d", os.Getuid()))

// heldPermits maps the name of a test to its lock file.
var heldPermits sync.Map

// Main implements TestMain for packages whose tests mostly wait for nodes. It lets one package use
// all permits. The -parallel flag takes precedence.
func Main(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(permits)); err != nil {
		panic(err)
	}
	m.Run()
}

// Parallel replaces t.Parallel in a test that starts processes. It also waits for a permit, which
// limits the load that the tests of all packages put on the machine.
//
// The parallel subtests of such a test must call Parallel too. This releases the parent's permit.
// Otherwise the parent would hold it while the subtests wait for theirs, which could deadlock the
// run.
func Parallel(t *testing.T) {
	t.Helper()
	for name := t.Name(); strings.Contains(name, "/"); {
		name = name[:strings.LastIndex(name, "/")]
		releasePermit(name)
	}
	t.Parallel()
	permit, err := acquirePermit()
	if err != nil {
		t.Fatal(err)
	}
	heldPermits.Store(t.Name(), permit)
	t.Cleanup(func() { releasePermit(t.Name()) })
}

func acquirePermit() (*os.File, error) {
	// Tests get permits in turn, because only the holder of this lock looks for a free permit.
	queue, err := lockFile(filepath.Join(permitDir, "queue"), true)
	if err != nil {
		return nil, err
	}
	defer queue.Close()
	for {
		for i := range permits {
			if f, err := lockFile(filepath.Join(permitDir, strconv.Itoa(i)), false); f != nil || err != nil {
				return f, err
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func releasePermit(test string) {
	if f, ok := heldPermits.LoadAndDelete(test); ok {
		f.(*os.File).Close()
	}
}
