package purge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
)

const (
	// recordFile is in the data directory, outside the store, so that it outlives a full sync.
	recordFile     = "purge.json"
	maxRecordBytes = 1 << 20
	// keepPeriod is the interval between announcements, and between attempts to save.
	keepPeriod = time.Second
	// peerMemory is how long a standalone node remembers up to maxPeers disconnected peers.
	peerMemory = 7 * 24 * time.Hour
	maxPeers   = 256
)

// record is the state that survives a restart. Without it, a node only purges more than needed.
type record struct {
	// Created is the node's first start with a release that purges.
	Created time.Time `json:"created"`
	// Phase is the node's random position in the schedule, as a fraction of the interval.
	Phase float64 `json:"phase"`

	Requested ID `json:"requested,omitempty"`
	Completed ID `json:"completed,omitempty"`
	// Offset and Time describe the last purge; see Status.
	Offset engine.Offset `json:"offset,omitempty"`
	Time   time.Time     `json:"time,omitzero"`
	// Unfinished is the goal of the last pass, unless that has completed.
	Unfinished goal `json:"unfinished,omitzero"`

	// Peers maps addresses to the time at which they disconnected, which is zero while connected.
	Peers map[string]time.Time `json:"peers,omitempty"`
}

// A goal is fixed by the first pass that finds all deletions of a request in the log. Later passes
// keep it, because the store would start from the beginning for a higher offset.
type goal struct {
	ID    ID        `json:"id"` // 0 for an automatic purge
	Began time.Time `json:"began"`
	// The deletions precede Offset, in the history that Term identifies.
	Offset engine.Offset `json:"offset"`
	Term   string        `json:"term"`

	IndexesErased bool `json:"indexes_erased"`
}

// appliesTo reports whether a pass for a request may continue with g. A crash or a failover may
// have replaced the end of the log, and moved the deletions to later offsets.
func (g *goal) appliesTo(id ID, store Store) bool {
	return !g.Began.IsZero() && g.ID == id && g.Offset <= store.End() && g.Term == store.TermBefore(g.Offset)
}

// cleanAt returns the time from which the age of deleted data counts.
func (r *record) cleanAt() time.Time { return cmp.Or(r.Time, r.Created) }

// due reports whether an automatic purge should start. A node purges at its phase of every interval
// of the wall clock, so that a request does not align the members' schedules. It leaves the time
// after an upgrade or a restart to the operator, who may be restarting other members.
func (r *record) due(now, started time.Time, interval time.Duration) bool {
	if interval <= 0 || now.Sub(r.Created).Abs() < interval/28 || now.Sub(started) < min(interval/28, time.Hour) {
		return false
	}
	phase := time.Duration(r.Phase * float64(interval))
	scheduled := now.Add(-phase).Truncate(interval).Add(phase)
	wrongClock := r.cleanAt().Sub(now) > interval
	return scheduled.After(r.cleanAt()) || wrongClock
}

// notePeers updates Peers, and returns those that are not connected.
func (r *record) notePeers(connected []string, now time.Time) (absent []string) {
	for _, addr := range slices.Sorted(maps.Keys(r.Peers)) {
		since := cmp.Or(r.Peers[addr], now)
		if slices.Contains(connected, addr) || now.Sub(since) > peerMemory || len(absent) == maxPeers {
			delete(r.Peers, addr)
		} else {
			r.Peers[addr], absent = since, append(absent, addr)
		}
	}
	for _, addr := range connected {
		r.Peers[addr] = time.Time{}
	}
	return absent
}

// NotePeers updates Status.AbsentPeers, which can otherwise lag by keepPeriod.
func (p *Purger) NotePeers() {
	connected := p.o.Host.Peers()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.absentPeers = p.record.notePeers(connected, time.Now())
}

// ForgetPeer durably removes an address from Status.AbsentPeers.
func (p *Purger) ForgetPeer(addr string) error {
	p.mu.Lock()
	delete(p.record.Peers, addr)
	p.mu.Unlock()
	p.NotePeers()
	return p.save()
}

func (p *Purger) recordPath() string { return p.o.FS.PathJoin(p.o.Dir, recordFile) }

func (p *Purger) load() {
	f, err := p.o.FS.Open(p.recordPath())
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxRecordBytes)).Decode(&p.record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.o.Logger.Warn("purge: failed to read the last result; starting without one", "path", p.recordPath(), "err", err)
	}
	if err != nil || p.record.Created.IsZero() {
		p.record = record{Created: time.Now(), Phase: rand.Float64()}
	}
	if p.record.Peers == nil {
		p.record.Peers = map[string]time.Time{}
	}
}

// save writes the record if it has changed.
func (p *Purger) save() error {
	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	p.mu.Lock()
	text, err := json.Marshal(&p.record)
	p.mu.Unlock()
	if err != nil || slices.Equal(text, p.saved) {
		return err
	}
	if err := fsutil.ReplaceFile(p.o.FS, p.recordPath(), text); err != nil {
		return err
	}
	p.saved = text
	return nil
}

// keep saves the record, and repeats the announcement for the replicas that have connected since.
func (p *Purger) keep(ctx context.Context) {
	for period, failing := time.Duration(0), false; sleep(ctx, period, p.wakeKeeper); period = keepPeriod {
		if id := p.Status().Reclaimed; id != 0 {
			p.o.Host.Announce(id)
		}
		p.NotePeers()
		err := p.save()
		if err != nil && !failing {
			p.o.Logger.Warn("purge: failed to save the state; retrying", "err", err)
		}
		failing = err != nil
	}
}
