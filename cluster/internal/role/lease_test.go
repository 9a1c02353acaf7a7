package role

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
)

// TestPausedFounderStopsServing checks that a paused founder does not serve when it resumes, even
// before any background work has run.
func TestPausedFounderStopsServing(t *testing.T) {
	t.Parallel()
	l := NewLease(epoch.Boottime{})
	l.leading.Store(true)
	if !l.Serving() {
		t.Error("a primary does not serve without a Raft group")
	}
	l.foundingUntil.Store(l.now() + int64(time.Hour))
	if !l.Serving() {
		t.Error("a founder does not serve")
	}
	l.foundingUntil.Store(l.now() - 1)
	if l.Serving() || l.MayReply() {
		t.Error("a founder serves indefinitely without a lease")
	}
	l.foundingUntil.Store(unlimited)
	l.Fence()
	if l.Serving() || l.MayReply() {
		t.Error("a primary serves without its lease")
	}
}

// BenchmarkServing measures the check that precedes every command on a primary.
func BenchmarkServing(b *testing.B) {
	l := NewLease(epoch.Boottime{})
	l.leading.Store(true)
	b.ReportAllocs()
	for b.Loop() {
		if !l.Serving() {
			b.Fatal("the primary is not serving")
		}
	}
}
