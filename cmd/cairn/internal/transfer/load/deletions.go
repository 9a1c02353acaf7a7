package load

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// A source replicates expiry and eviction as deletions. Its counters distinguish them from the
// deletions of clients. If the counters cannot be read, every deletion may be a client's.

// deletionCommands are the commands that expiry and eviction cause.
var deletionCommands = []string{"DEL", "UNLINK", "HDEL", "SREM"}

// deletionsPerEvent has the most deletionCommands that each event of a counter in INFO causes. The
// expiry of a key's last field can also delete the key.
var deletionsPerEvent = map[string]int64{"expired_keys": 1, "evicted_keys": 1, "expired_subkeys": 2, "expired_fields": 2}

var errNoCounters = errors.New("the source does not report its expired keys")

// deletionMark is the start of an interval. automatic is read before a drain and received after
// it, so the source's counters include each later deletion that no client has requested.
type deletionMark struct{ automatic, received int64 }

// drain waits until the writes that the source has acknowledged are durable on the target. It
// advances s.lastWrite if a client may have deleted data since the previous call.
func (s *Session) drain(ctx context.Context) error {
	before, err := s.automaticDeletions(ctx)
	if err := s.copier.drain(ctx); err != nil {
		return err
	}
	previous, received := s.deletionMark, s.deletions.Load()
	if s.deletionMark = nil; err == nil {
		s.deletionMark = &deletionMark{before, received}
	}
	s.noCounters = errors.Is(err, errNoCounters)
	deleted := s.lastDeletion.Load()
	if deleted == nil {
		return nil
	}
	if previous != nil {
		if received == previous.received {
			return nil
		}
		if after, err := s.automaticDeletions(ctx); err == nil && received-previous.received <= after-previous.automatic {
			return nil
		}
	}
	if last := s.lastWrite.Load(); last == nil || deleted.After(*last) {
		s.lastWrite.CompareAndSwap(last, deleted) // it fails only after a later write
	}
	return nil
}

// automaticDeletions returns an upper bound on the deletionCommands that expiry and eviction have
// caused on the source.
func (s *Session) automaticDeletions(ctx context.Context) (n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, max(s.timeout/3, time.Second))
	defer cancel()
	addrs, err := s.copier.primaries(ctx)
	if err != nil {
		return 0, err
	}
	for _, addr := range addrs {
		err := withPrimary(ctx, s.Source, addr, func(conn *wire.Conn, _ map[string]string) error {
			stats, err := conn.Info("stats")
			if wire.IsReply(err, "NOPERM") || wire.IsReply(err, "ERR") || err == nil && stats["expired_keys"] == "" {
				return errNoCounters
			}
			for name, factor := range deletionsPerEvent {
				events, _ := strconv.ParseInt(stats[name], 10, 64) // servers lack some of the fields
				n += factor * events
			}
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}
