package daemon

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/poll"
)

type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *sharedLog) await(t *testing.T, text string) {
	t.Helper()
	poll.Until(t, "the node logs "+text, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return strings.Contains(l.text.String(), text)
	})
}

func TestStandaloneNodeWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		env, log, thaw := memoryEnv(), new(sharedLog), make(chan struct{})
		env.Logger = slog.New(slog.NewTextHandler(log, nil))
		env.FS = errorfs.Wrap(env.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if strings.HasSuffix(op.Path, "disk-probe") {
				<-thaw
			}
			return nil
		}))
		d, err := start(t, env, "--disk-stall-timeout 2")
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = d.Store().ProbeDisk(t.Context()) }()
		log.await(t, "the disk does not respond; waiting")
		close(thaw)
		log.await(t, "the disk responds again")
		if err := d.Stop(); err != nil || d.FatalErr() != nil {
			t.Error(err, d.FatalErr())
		}
	})
}
