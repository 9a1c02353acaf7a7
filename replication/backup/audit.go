package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A snapshot audits the objects that it could reuse, while the node still has their files. It
// uploads the file of a bad object under a new name, and neither overwrites nor deletes the object.

const (
	// scrubPeriod is the time in which snapshots read all reused objects once. Each reads a share in
	// proportion to the time since its parent.
	scrubPeriod = 30 * 24 * time.Hour
	// minScrubAge keeps frequent snapshots, which round their share up to a whole object, from
	// reading the same objects repeatedly.
	minScrubAge = 7 * 24 * time.Hour
	// readTimeout is how long the read of an object may make no progress. The bucket would retry an
	// unreadable sector indefinitely.
	readTimeout = time.Minute
)

var (
	errMissing = errors.New("it is missing or has the wrong size")
	errMarked  = errors.New("a verification has found it corrupt")
)

// audit removes the objects that must not be reused from the known files.
func (s *upload) audit(ctx context.Context) error {
	objects := s.known.objects(s.usable)
	if len(objects) == 0 {
		return nil
	}
	listed, bad, err := s.listObjects(ctx, objects)
	if err != nil {
		return err
	}
	maps.DeleteFunc(objects, func(name string, _ knownFile) bool { return bad[name] != nil })
	read := s.chooseScrub(objects)
	for name, k := range objects {
		if k.Modified != 0 && k.Modified != listed[name].Time.UnixMilli() {
			read[name] = true
		}
	}
	for name := range read {
		switch err := s.readObject(ctx, objects[name]); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && !errors.Is(err, bucket.ErrDenied): // permissions must not disable reuse
			bad[name] = err
		}
	}
	s.known.update(func(k *knownFile) (keep bool) {
		if read[k.Key] {
			k.Checked, k.Modified = s.now, listed[k.Key].Time.UnixMilli()
		}
		return bad[k.Key] == nil
	})
	if len(bad) > 0 {
		name := slices.Min(slices.Collect(maps.Keys(bad)))
		s.m.log.Warn("backup: objects of earlier snapshots are unusable; uploading their files again", "objects", len(bad), "first", name, "err", bad[name])
	}
	return nil
}

// listObjects looks up objects in a listing. bad has the reason for each one that the listing shows
// to be unusable.
func (s *upload) listObjects(ctx context.Context, objects map[string]knownFile) (listed map[string]bucket.Object, bad map[string]error, err error) {
	listed, bad = make(map[string]bucket.Object, len(objects)), map[string]error{}
	err = s.m.b.List(ctx, dataPrefix, "", func(o bucket.Object) error {
		name, isMarker := repo.MarkedObject(o.Name)
		switch k, wanted := objects[name]; {
		case !wanted:
		case isMarker:
			bad[name] = errMarked
		case o.Size == k.Stored:
			listed[name] = o
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	for name := range objects {
		if _, ok := listed[name]; !ok {
			bad[name] = errMissing
		}
	}
	archived, err := bucket.FindArchived(ctx, s.m.b, slices.Collect(maps.Values(listed)))
	maps.Copy(bad, archived)
	return listed, bad, err
}

// chooseScrub returns this snapshot's share of the objects, starting with those that have gone
// unchecked the longest.
func (s *upload) chooseScrub(objects map[string]knownFile) map[string]bool {
	current := make(map[string]bool, len(s.c.Files))
	for _, f := range s.c.Files {
		current[f.Name] = true
	}
	var due []knownFile
	var total int64
	for _, k := range objects {
		if !current[k.Name] {
			continue
		}
		if total += k.Stored; s.now-k.lastCheck() >= timescale.Period(minScrubAge).Milliseconds() {
			due = append(due, k)
		}
	}
	slices.SortFunc(due, func(a, b knownFile) int { return cmp.Compare(a.lastCheck(), b.lastCheck()) })
	chosen := map[string]bool{}
	budget := float64(total) * float64(s.sinceParent) / float64(timescale.Period(scrubPeriod))
	for ; len(due) > 0 && budget > 0; due = due[1:] {
		chosen[due[0].Key] = true
		budget -= float64(due[0].Stored)
	}
	return chosen
}

// readObject verifies the checksum of an object, within the snapshot bandwidth limit.
func (s *upload) readObject(ctx context.Context, k knownFile) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(readTimeout, cancel)
	defer stalled.Stop()
	return repo.CheckObject(ctx, s.m.b, k.Key, k.CRC, func(n int) {
		stalled.Stop()
		_ = s.m.pacer.Wait(ctx, n) // fails only if ctx is done, which also ends the read
		stalled.Reset(readTimeout)
	})
}
