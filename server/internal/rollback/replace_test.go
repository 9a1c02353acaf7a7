package rollback

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestLaterSaveKeepsFilesThatItDoesNotCover saves twice. Both saves include all keys that they find.
func TestLaterSaveKeepsFilesThatItDoesNotCover(t *testing.T) {
	t.Parallel()
	for name, between := range map[string]func(f *fixture){
		"another rollback": func(f *fixture) {
			f.Adopt(f.next)
			f.fork = f.store.End()
		},
		"gap in the log": func(f *fixture) {
			f.set("b", 700_000)
			f.must(f.store.Flush(f.Context()))
			f.must(f.store.Log().Drop(f.store.Log().Segments()[1].Start))
		},
		"unwritten report": func(f *fixture) {
			f.inject = func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, reportSuffix) {
					return syscall.ENOSPC
				}
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.set("a", 700_000)
			f.save()
			earlier := f.dir.path(f.reports[0].tail, valuesSuffix)
			between(f)
			f.set("c", 10)
			f.save()
			_, err := f.disk.Stat(earlier)
			f.must(err)
		})
	}
}
