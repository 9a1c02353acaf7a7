package namedbackup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// cut chooses an offset in each shard's log, while writes are paused on all shards. If that keeps
// failing and the user accepts it, the offsets are only from about the same time.
func (b *clusterBackup) cut(ctx context.Context, result *Result) error {
	var why error
	for try, until := 0, time.Now().Add(cutTimeout); try < cutTries || time.Now().Before(until); try++ {
		// Back off, because slots may be changing owners.
		if err := wake.Sleep(ctx, time.Duration(try)*25*time.Millisecond); err != nil {
			return err
		}
		paused, err := b.tryCut(cutPause)
		if err == nil {
			result.Exact, result.PausedMillis = true, float64(paused.Microseconds())/1000
			return nil
		}
		if errors.Is(err, errShardChanged) {
			return err
		}
		why = err
	}
	if _, err := b.tryCut(0); err != nil {
		return fmt.Errorf("%w: %w", errShardChanged, err)
	}
	return b.req.Losses.Check(loss.AllowInexact, "failed to pause all shards at one instant (%v), so their states would be a few milliseconds apart", why)
}

var errPauseExpired = errors.New("writes were not paused long enough on all shards")

// tryCut pauses writes on all primaries and reads the end offsets of their logs. With a pause of 0,
// writes continue.
func (b *clusterBackup) tryCut(pause time.Duration) (paused time.Duration, err error) {
	began := time.Now()
	err = b.each(func(s *shardBackup) error {
		v, err := s.primary.Must("CAIRN.CUT", "BEGIN", strconv.FormatInt(pause.Milliseconds(), 10))
		if err != nil {
			return err
		}
		return s.parseCut(v)
	})
	paused = time.Since(began)
	ended := b.each(func(s *shardBackup) error {
		v, err := s.primary.Do("CAIRN.CUT", "END")
		switch {
		case err != nil || pause == 0:
			return err
		case v.IsError():
			return fmt.Errorf("%s: %w", s.members[0], v.Err())
		case v.Int() != 1:
			return errPauseExpired
		}
		return nil
	})
	if err == nil {
		err = ended
	}
	if err == nil {
		err = b.checkCut()
	}
	return paused, err
}

// checkCut returns an error unless the positions cover the whole cluster under a single slot map.
func (b *clusterBackup) checkCut() error {
	lines, owning := make(map[string]bool), int64(0)
	for _, s := range b.shards {
		if s.slotMapID != b.shards[0].slotMapID {
			return errors.New("slots were changing owners")
		}
		lines[s.position.Line] = true
		if s.position.Slots != "" {
			owning++
		}
	}
	// Since discovery, slots may have started to migrate to a node that had none.
	if owning != b.shards[0].shardCount {
		return fmt.Errorf("%w: %d shards own slots now", errShardChanged, b.shards[0].shardCount)
	}
	for _, s := range b.shards {
		for _, o := range s.position.Open {
			if !lines[o.Line] {
				return fmt.Errorf("%w: slot %d is migrating to another shard", errShardChanged, o.Slot)
			}
		}
	}
	return nil
}

// parseCut parses the reply to CAIRN.CUT BEGIN.
func (s *shardBackup) parseCut(v wire.Value) error {
	s.position = repo.CutLine{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		value := v.Elems[i+1]
		switch v.Elems[i].Text {
		case "line":
			s.position.Line = value.Text
		case "offset":
			s.position.Offset = uint64(value.Int())
		case "wall":
			s.wall = value.Int()
		case "slots":
			s.position.Slots = value.Text
		case "map":
			s.slotMapID = value.Text
		case "shards":
			s.shardCount = value.Int()
		case "terms":
			for _, t := range value.Elems {
				if len(t.Elems) == 2 {
					s.position.Terms = append(s.position.Terms, wal.Term{ID: t.Elems[0].Text, Start: uint64(t.Elems[1].Int())})
				}
			}
		case "open":
			for _, o := range value.Elems {
				if len(o.Elems) == 3 {
					s.position.Open = append(s.position.Open, repo.OpenSlot{Slot: uint16(o.Elems[0].Int()), Line: o.Elems[1].Text, Into: o.Elems[2].Int() == 1})
				}
			}
		}
	}
	if s.position.Line == "" || len(s.position.Terms) == 0 {
		return fmt.Errorf("%s returned no log position", s.members[0])
	}
	return nil
}

// saveCut stores the cut under the backup's name.
func (b *clusterBackup) saveCut(result *Result) error {
	cut := &repo.Cut{Title: b.req.Name, Exact: result.Exact, Bytes: result.Bytes}
	for _, s := range b.shards {
		cut.Lines = append(cut.Lines, s.position)
		cut.Wall = max(cut.Wall, s.wall)
	}
	result.Time = time.UnixMilli(cut.Wall)
	text, err := json.Marshal(cut)
	if err != nil {
		return err
	}
	b.shards[0].primary.Timeout = 10 * time.Minute // the node lists the storage first
	_, err = b.shards[0].primary.Must("CAIRN.CUT", "NAME", string(text))
	if err != nil && !errors.As(err, new(wire.ReplyError)) {
		return &unknownOutcomeError{b.req.Name, err}
	}
	return err
}

// unknownOutcomeError means that the request to store the cut got no reply.
type unknownOutcomeError struct {
	name  string
	cause error
}

func (e *unknownOutcomeError) Error() string {
	return fmt.Sprintf("%v; the backup %s may have been made: see cairn backup list", e.cause, e.name)
}
