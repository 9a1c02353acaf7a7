//go:build deployment && linux

package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/deployment/internal/artifacts"
	"github.com/cairndb/cairn/tools/deployment/internal/kube"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	chart = "../../helm/cairn"
	// imagesVariable passes the images to the isolated process, which cannot download modules.
	imagesVariable = "CAIRN_TESTBED_IMAGES"
)

var (
	images       struct{ Current, Previous kube.Image }
	options      kube.Options
	startCluster = sync.OnceValues(func() (*kube.Cluster, error) { return kube.Start(options) })
)

func TestMain(m *testing.M) {
	var err error
	if !kube.Isolated() {
		err = runIsolated()
	} else if err = configure(); err == nil {
		m.Run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runIsolated() error {
	if err := kube.CheckRequirements(); err != nil {
		return fmt.Errorf("%w\nrun \".ci/run test-deployment\" as root to install the programs", err)
	}
	syscall.Umask(0o022) // unprivileged containers read the files that the testbed creates
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "cairn-kubernetes")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := buildImages(dir); err != nil {
		return err
	}
	encoded, err := json.Marshal(images)
	if err != nil {
		return err
	}
	return kube.Isolate(ctx, imagesVariable+"="+string(encoded), "TMPDIR="+dir)
}

// buildImages builds the image. That of the previous release has a further layer with its binary.
func buildImages(dir string) error {
	set, err := artifacts.Build(filepath.Join(dir, "current"))
	if err != nil {
		return err
	}
	built, layer := set.Image, filepath.Join(dir, "previous")
	images.Current = kube.Image{
		Layers: []string{built.Root}, Entrypoint: built.Entrypoint, Cmd: built.Cmd, Env: built.Env, WorkingDir: built.WorkingDir,
	}
	images.Previous = images.Current
	images.Previous.Layers = []string{layer, built.Root}

	source, target := os.Getenv("CAIRN_PREVIOUS_BINARY"), filepath.Join(layer, built.Entrypoint[0])
	if source == "" {
		if source, err = testnode.LastRelease.Build(); err != nil {
			return err
		}
	}
	binary, err := os.ReadFile(source)
	return errors.Join(err, os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, binary, 0o755))
}

func configure() error {
	slowdown, err := strconv.Atoi(cmp.Or(os.Getenv("CAIRN_SLOWDOWN"), "1"))
	if err != nil || slowdown < 1 {
		return errors.New("CAIRN_SLOWDOWN must be a positive integer")
	}
	root, err := testnode.ModuleRoot()
	if err != nil {
		return err
	}
	options = kube.Options{Slowdown: slowdown, LogDir: filepath.Join(root, "bin", "test", "kubernetes", time.Now().Format("20060102-150405"))}
	return json.Unmarshal([]byte(os.Getenv(imagesVariable)), &images)
}

// newNamespace marks the test as parallel, and gives it a namespace that has both images.
func newNamespace(t *testing.T) *kube.Namespace {
	t.Helper()
	t.Parallel()
	cluster, err := startCluster()
	must(t, err)
	ns := cluster.NewNamespace(t)
	ns.Push("cairn:latest", images.Current)
	ns.Push("cairn:previous", images.Previous)
	return ns
}

// stepTimeout bounds every wait, including that for a rollout.
func stepTimeout() time.Duration { return options.Stretch(6 * time.Minute) }

// eventually polls slowly, because a check may start a process.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	poll.Succeeds(t, stepTimeout(), func() error {
		err := check()
		if err != nil {
			time.Sleep(options.Stretch(time.Second))
		}
		return err
	})
}

func until(t *testing.T, condition string, ok func() bool) {
	t.Helper()
	poll.Within(t, condition, stepTimeout(), ok)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func tempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
