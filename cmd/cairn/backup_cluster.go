package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"golang.org/x/sync/errgroup"
)

// A named backup of a cluster, in the order that makes it one: each shard begins a snapshot; then
// one place in each log is found, behind all of the snapshots' beginnings; then all of that goes to
// the storage; then it gets its name.

const (
	// cutPause is for how long a shard's writes are held back at most, cutTries how often that is
	// tried.
	cutPause = 250 * time.Millisecond
	cutTries = 12
	// looseFor is for how long a cut without pauses is tried while slots change their owners.
	looseFor = 10 * time.Second
	// backupTries is how often all of it begins anew after failovers.
	backupTries = 3
	askPatience = 5 * time.Second
)

// errShardChanged: a failover or a lost connection makes the work so far worth nothing.
var errShardChanged = errors.New("a shard has changed while it was backed up")

// clusterBackup is one try.
type clusterBackup struct {
	name           string
	user, password string
	// dial returns a connection that is closed when ctx ends.
	dial    func(ctx context.Context, addr string) (*wire.Conn, error)
	monitor *backupMonitor
	shards  []*shardBackup
}

// shardBackup is a shard's part.
type shardBackup struct {
	slots   string
	primary *wire.Conn
	members []string
	// maker makes the snapshot, and tells how far it is.
	maker  *wire.Conn
	status map[string]string
	place  repo.CutLine
	owners string // names the map of slots that the primary knows
	others int64  // how many shards own slots there
	wall   int64
}

// backUpCluster makes a named backup of the cluster that a node belongs to.
func backUpCluster(ctx context.Context, seed string, wanted clusterBackup) (*madeBackup, error) {
	var err error
	for range backupTries {
		b := wanted
		var made *madeBackup
		made, err = b.make(ctx, seed)
		if err == nil || ctx.Err() != nil || !errors.Is(err, errShardChanged) {
			return made, err
		}
		b.monitor.printf("%v; starting again", err)
	}
	return nil, err
}

func (b *clusterBackup) make(ctx context.Context, seed string) (*madeBackup, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes this attempt's connections
	began := time.Now()
	if err := b.find(ctx, seed); err != nil {
		return nil, err
	}
	var members []string
	for _, s := range b.shards {
		members = append(members, s.members...)
	}
	defer b.monitor.watch(ctx, members...)()
	if err := b.each(func(s *shardBackup) error { return b.beginSnapshot(ctx, s) }); err != nil {
		return nil, err
	}
	made := &madeBackup{Name: b.name}
	if err := b.cut(ctx, made); err != nil {
		return nil, err
	}
	if err := b.send(ctx); err != nil {
		return nil, err
	}
	for _, s := range b.shards {
		made.add(s)
	}
	made.Took = time.Since(began).Seconds()
	return made, b.put(made)
}

// find finds the shards and connects to their primaries.
func (b *clusterBackup) find(ctx context.Context, seed string) error {
	asker := &admin.Asker{User: b.user, Password: b.password, Timeout: askPatience}
	answers, err := asker.Cluster(ctx, []string{seed})
	if err != nil {
		return err
	}
	for i := range answers {
		self := answers[i].Self()
		if answers[i].Err != nil || self.Primary != "" || len(self.Slots)+len(self.Open) == 0 {
			continue
		}
		s := &shardBackup{members: []string{answers[i].Addr}}
		for _, r := range self.Slots {
			s.slots = strings.TrimPrefix(s.slots+","+r.String(), ",")
		}
		for j := range answers {
			if answers[j].Err == nil && answers[j].Self().Primary == self.ID {
				s.members = append(s.members, answers[j].Addr)
			}
		}
		b.shards = append(b.shards, s)
		if s.primary, err = b.dial(ctx, answers[i].Addr); err != nil {
			return fmt.Errorf("%w: %w", errShardChanged, err)
		}
	}
	if len(b.shards) == 0 {
		return errors.New("no node owns any slots")
	}
	return nil
}

// each does something for all shards at once.
func (b *clusterBackup) each(fn func(*shardBackup) error) error {
	var g errgroup.Group
	for _, s := range b.shards {
		g.Go(func() error { return fn(s) })
	}
	return g.Wait()
}

// beginSnapshot has the member begin that makes the shard's snapshots, and returns when its
// checkpoint stands.
func (b *clusterBackup) beginSnapshot(ctx context.Context, s *shardBackup) error {
	for until := time.Now().Add(askPatience); ; {
		for _, addr := range slices.Backward(s.members) {
			conn, err := b.dial(ctx, addr)
			if err != nil {
				return fmt.Errorf("%w: %w", errShardChanged, err)
			}
			conn.Timeout = 2 * time.Minute // it flushes
			v, err := conn.Must("CAIRN.CUT", "SNAPSHOT")
			if err == nil && v.Int() == 1 {
				s.maker = conn
				return nil
			}
			_ = conn.Close()
			if err != nil {
				return err
			}
		}
		if time.Now().After(until) {
			return fmt.Errorf("%w: no node of slots %s makes snapshots; INFO backup tells why", errShardChanged, s.slots)
		}
		if err := pauseFor(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// cut finds a place in each log: one moment at which no shard took a write, or if that can't be
// had, about the same time.
func (b *clusterBackup) cut(ctx context.Context, made *madeBackup) error {
	var why error
	for try := range cutTries {
		// Slots may be changing their owners.
		if err := pauseFor(ctx, time.Duration(try)*25*time.Millisecond); err != nil {
			return err
		}
		paused, err := b.tryCut(cutPause)
		if err == nil {
			made.Exact, made.Held = true, float64(paused.Microseconds())/1000
			return nil
		}
		if errors.Is(err, errShardChanged) {
			return err
		}
		why = err
	}
	for until := time.Now().Add(looseFor); ; {
		_, err := b.tryCut(0)
		if err == nil {
			b.monitor.printf("could not pause all shards at one instant (%v); their states may be a few milliseconds apart", why)
			return nil
		}
		if errors.Is(err, errShardChanged) || time.Now().After(until) {
			return fmt.Errorf("%w: %w", errShardChanged, err)
		}
		if err := pauseFor(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

var errNotStill = errors.New("writes were not held back long enough on all shards")

// tryCut asks all primaries where their logs end while they hold writes back. With a pause of 0
// they don't.
func (b *clusterBackup) tryCut(pause time.Duration) (paused time.Duration, err error) {
	began := time.Now()
	err = b.each(func(s *shardBackup) error {
		v, err := s.primary.Must("CAIRN.CUT", "BEGIN", strconv.FormatInt(pause.Milliseconds(), 10))
		if err != nil {
			return err
		}
		return s.read(v)
	})
	paused = time.Since(began)
	ended := b.each(func(s *shardBackup) error {
		v, err := s.primary.Do("CAIRN.CUT", "END")
		if err == nil && pause > 0 && v.Int() != 1 {
			err = errNotStill
		}
		return err
	})
	if err == nil {
		err = ended
	}
	if err == nil {
		err = b.agree()
	}
	return paused, err
}

// agree reports with an error that the places are not all that there is at one moment.
func (b *clusterBackup) agree() error {
	lines, owning := make(map[string]bool), int64(0)
	for _, s := range b.shards {
		if s.owners != b.shards[0].owners {
			return errors.New("slots were just changing their owners")
		}
		lines[s.place.Line] = true
		if s.place.Slots != "" {
			owning++
		}
	}
	// Slots may have begun to move to a node that had none when the shards were looked for.
	if owning != b.shards[0].others {
		return fmt.Errorf("%w: %d shards own slots now", errShardChanged, b.shards[0].others)
	}
	for _, s := range b.shards {
		for _, o := range s.place.Open {
			if !lines[o.Line] {
				return fmt.Errorf("%w: slot %d is on its way to another one", errShardChanged, o.Slot)
			}
		}
	}
	return nil
}

// read takes the answer to CAIRN.CUT BEGIN.
func (s *shardBackup) read(v wire.Value) error {
	s.place = repo.CutLine{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		value := v.Elems[i+1]
		switch v.Elems[i].Text {
		case "line":
			s.place.Line = value.Text
		case "offset":
			s.place.Offset = uint64(value.Int())
		case "wall":
			s.wall = value.Int()
		case "slots":
			s.place.Slots = value.Text
		case "map":
			s.owners = value.Text
		case "shards":
			s.others = value.Int()
		case "terms":
			for _, t := range value.Elems {
				if len(t.Elems) == 2 {
					s.place.Terms = append(s.place.Terms, wal.Term{ID: t.Elems[0].Text, Start: uint64(t.Elems[1].Int())})
				}
			}
		case "open":
			for _, o := range value.Elems {
				if len(o.Elems) == 3 {
					s.place.Open = append(s.place.Open, repo.OpenSlot{Slot: uint16(o.Elems[0].Int()), Line: o.Elems[1].Text, Into: o.Elems[2].Int() == 1})
				}
			}
		}
	}
	if s.place.Line == "" || len(s.place.Terms) == 0 {
		return fmt.Errorf("%s gave no place in its log", s.members[0])
	}
	return nil
}

// send waits until the storage has all snapshots and logs, and shows how far that is.
func (b *clusterBackup) send(ctx context.Context) error {
	var mu sync.Mutex
	done, total := make([]int64, len(b.shards)), make([]int64, len(b.shards))
	show := func(i int, status map[string]string) {
		mu.Lock()
		defer mu.Unlock()
		total[i] = max(0, admin.Number(status["bytes"]))
		done[i] = max(0, admin.Number(status["bytes-sent"])) + max(0, admin.Number(status["bytes-reused"]))
		if !slices.Contains(total, 0) {
			b.monitor.setProgress(sum(done), sum(total))
		}
	}
	var g errgroup.Group
	for i, s := range b.shards {
		// A replica's snapshot is done when the log that belongs to it is there, which the primary
		// sends every few seconds, or when it is asked.
		g.Go(func() error { return s.awaitLog(ctx) })
		g.Go(func() error { return s.awaitSnapshot(ctx, func() { show(i, s.status) }) })
	}
	return g.Wait()
}

func sum(all []int64) (n int64) {
	for _, x := range all {
		n += x
	}
	return n
}

func (s *shardBackup) awaitSnapshot(ctx context.Context, show func()) error {
	for {
		var err error
		if s.status, err = backupStatusOf(s.maker); err != nil {
			return fmt.Errorf("%w: %w", errShardChanged, err)
		}
		show()
		switch s.status["state"] {
		case backup.JobDone:
			return nil
		case backup.JobFailed:
			return fmt.Errorf("slots %s: no snapshot: %s", s.slots, s.status["error"])
		}
		if err := pauseFor(ctx, backupLook); err != nil {
			return err
		}
	}
}

// awaitLog returns when the storage has the shard's log up to the cut.
func (s *shardBackup) awaitLog(ctx context.Context) error {
	for ctx.Err() == nil {
		v, err := s.primary.Do("CAIRN.CUT", "ARCHIVED", s.place.Terms.Last(), strconv.FormatUint(s.place.Offset, 10))
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errShardChanged, err)
		case !v.IsError():
			return nil
		case strings.HasPrefix(v.Text, "TRYAGAIN"):
		case strings.HasPrefix(v.Text, "LOST"):
			return fmt.Errorf("%w: %s", errShardChanged, v.Text)
		default:
			return v.Err()
		}
	}
	return ctx.Err()
}

// put gives the places their name.
func (b *clusterBackup) put(made *madeBackup) error {
	cut := &repo.Cut{Title: b.name, Exact: made.Exact, Bytes: made.Bytes}
	for _, s := range b.shards {
		cut.Lines = append(cut.Lines, s.place)
		cut.Wall = max(cut.Wall, s.wall)
	}
	made.Time = time.UnixMilli(cut.Wall)
	text, err := json.Marshal(cut)
	if err != nil {
		return err
	}
	_, err = b.shards[0].primary.Must("CAIRN.CUT", "NAME", string(text))
	return err
}

func pauseFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// madeShard is a shard's part of a madeBackup.
type madeShard struct {
	Slots string `json:"slots"`
	By    string `json:"snapshotBy"`
	Files int64  `json:"files"`
	Sent  int64  `json:"filesSent"`
	Bytes int64  `json:"bytes"`
	New   int64  `json:"bytesSent"`
}

func (m *madeBackup) add(s *shardBackup) {
	count := func(field string) int64 { return max(0, admin.Number(s.status[field])) }
	part := madeShard{
		Slots: s.slots, By: s.maker.RemoteAddr().String(), Files: count("files"), Sent: count("files-sent"), Bytes: count("bytes"), New: count("bytes-sent"),
	}
	m.Shards = append(m.Shards, part)
	m.Files, m.Sent, m.Bytes, m.New = m.Files+part.Files, m.Sent+part.Sent, m.Bytes+part.Bytes, m.New+part.New
}

// print tells people.
func (m *madeBackup) print(w io.Writer) {
	for _, s := range m.Shards {
		fmt.Fprintf(w, "slots %-24s snapshot by %s, %d new of %d files, %s of %s\n", shortened(s.Slots, 23), s.By, s.Sent, s.Files, bytesText(s.New), bytesText(s.Bytes))
	}
	how := ""
	switch {
	case m.Exact && len(m.Shards) > 0:
		how = fmt.Sprintf("exact, writes held back for %.1f ms; ", m.Held)
	case !m.Exact:
		how = "each shard at about the same time; "
	}
	fmt.Fprintf(w, "%s  %s%s, %s; %d new of %d files, %s sent in %.1f s\n", m.Name, how, repo.FormatTime(m.Time), bytesText(m.Bytes),
		m.Sent, m.Files, bytesText(m.New), m.Took)
}
