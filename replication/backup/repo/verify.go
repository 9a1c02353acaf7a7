package repo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// VerifyResult summarizes the objects that Verify checked and the problems that it found.
type VerifyResult struct {
	Objects  int
	Bytes    int64 // total size of these objects
	Problems []Problem
	// Broken lists the snapshots with missing or corrupt data; see Listing.Without.
	Broken []SnapshotRef
	// CorruptData lists the data objects that were read and found corrupt; see MarkCorrupt.
	CorruptData []string
}

// Verify checks that all objects that the backups need exist and are complete. It needs no private
// key. If read is set, it also reads every byte, verifies checksums, and reports the bytes read and
// the total to progress.
func Verify(ctx context.Context, b bucket.Bucket, l *Listing, read bool, progress func(done, total int64)) (*VerifyResult, error) {
	return verify(ctx, b, l, read, nil, progress)
}

// StoredFile is the object of a store file.
type StoredFile struct {
	Name      string // of the file
	Encrypted bool
	Verified  bool // by the node; see Snapshot.Verified
}

// Inspector checks the content of a store file. It need not read the entire object. An error that
// wraps ErrCorrupt is a finding, and any other error ends the verification.
type Inspector func(ctx context.Context, f StoredFile, object io.Reader) error

// VerifyContents is like Verify with read set, and passes the store files to concurrent calls of
// inspect.
func VerifyContents(ctx context.Context, b bucket.Bucket, l *Listing, inspect Inspector, progress func(done, total int64)) (*VerifyResult, error) {
	return verify(ctx, b, l, true, inspect, progress)
}

func verify(ctx context.Context, b bucket.Bucket, l *Listing, read bool, inspect Inspector, progress func(done, total int64)) (*VerifyResult, error) {
	v := &verifier{b: b, inspect: inspect, data: map[string]*requiredObject{}, VerifyResult: &VerifyResult{Problems: slices.Clone(l.Problems), Objects: len(l.Times) + len(l.Pieces) + 1}}
	if err := v.manifests(ctx, l); err != nil {
		return nil, err
	}
	if err := v.objects(ctx); err != nil {
		return nil, err
	}
	v.log(l)
	if err := v.archived(ctx, l.cold); err != nil {
		return nil, err
	}
	if read {
		if err := v.read(ctx, progress); err != nil {
			return nil, err
		}
	}
	if err := v.broken(ctx, l); err != nil {
		return nil, err
	}
	v.checkCoverage(l.Without(v.Broken...))
	slices.SortFunc(v.Problems, func(a, b Problem) int { return strings.Compare(a.Name, b.Name) })
	return v.VerifyResult, nil
}

// requiredObject is an object that must exist.
type requiredObject struct {
	size  int64
	crc   uint32
	by    string // a manifest that references it
	found bool
	file  StoredFile // zero for a log piece
}

type verifier struct {
	b       bucket.Bucket
	inspect Inspector // may be nil
	data    map[string]*requiredObject
	mu      sync.Mutex
	*VerifyResult
}

func (v *verifier) report(name string, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Problems = append(v.Problems, Problem{name, err})
}

// manifests collects the objects that the manifests reference.
func (v *verifier) manifests(ctx context.Context, l *Listing) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(manifestLoaders)
	for i := range l.Snapshots {
		name := l.Snapshots[i].Name()
		g.Go(func() error {
			s, err := Get[Snapshot](ctx, v.b, name)
			switch {
			case errors.Is(err, bucket.ErrNotFound): // pruned since the listing
				return nil
			case errors.Is(err, ErrCorrupt), errors.Is(err, bucket.ErrArchived):
				v.report(name, err)
				return nil
			case err != nil:
				return err
			}
			v.mu.Lock()
			defer v.mu.Unlock()
			v.Objects++
			for i := range s.Files {
				f := &s.Files[i]
				if v.data[f.Key] == nil {
					v.data[f.Key] = &requiredObject{size: f.Stored, crc: f.CRC, by: name, file: StoredFile{Name: f.Name, Encrypted: len(s.Encrypted) > 0}}
				}
				if s.Verified {
					v.data[f.Key].file.Verified = true
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// objects checks that the referenced data objects exist and have the expected size.
func (v *verifier) objects(ctx context.Context) error {
	var cold []bucket.Object
	err := v.b.List(ctx, dataDir, "", func(o bucket.Object) error {
		if w := v.data[o.Name]; w != nil {
			w.found = true
			v.Objects++
			v.Bytes += o.Size
			if o.Size != w.size {
				v.report(o.Name, fmt.Errorf("%w: it has %d bytes instead of %d; %s needs it", ErrCorrupt, o.Size, w.size, w.by))
				delete(v.data, o.Name)
			} else if o.MayBeArchived() {
				cold = append(cold, o)
			}
		}
		return nil
	})
	if err == nil {
		err = v.archived(ctx, cold)
	}
	if err != nil {
		return err
	}
	gone := map[string]bool{} // manifests pruned in the meantime, along with their data
	for name, w := range v.data {
		if w.found {
			continue
		}
		if _, known := gone[w.by]; !known {
			r, err := bucket.GetConfirmed(ctx, v.b, w.by, 0, 1)
			if err == nil {
				err = r.Close()
			}
			if err != nil && !errors.Is(err, bucket.ErrNotFound) {
				return err
			}
			gone[w.by] = err != nil
		}
		if !gone[w.by] {
			v.report(name, fmt.Errorf("%w: it is missing; %s needs it", ErrCorrupt, w.by))
		}
		delete(v.data, name)
	}
	return nil
}

// archived reports the objects that a restore cannot read because of their storage class.
func (v *verifier) archived(ctx context.Context, objects []bucket.Object) error {
	found, err := bucket.FindArchived(ctx, v.b, objects)
	for name, why := range found {
		v.report(name, why)
		delete(v.data, name)
	}
	return err
}

// log checks the sizes of the log pieces.
func (v *verifier) log(l *Listing) {
	for i := range l.Pieces {
		p := &l.Pieces[i]
		v.Bytes += p.Stored
		if p.Stored != p.Size {
			v.report(p.Name(), fmt.Errorf("%w: it has %d bytes instead of %d", ErrCorrupt, p.Stored, p.Size))
			continue
		}
		v.data[p.Name()] = &requiredObject{size: p.Size, crc: p.CRC, found: true}
	}
}

// checkCoverage detects missing parts of the log, which cannot be found by checking individual
// objects.
func (v *verifier) checkCoverage(l *Listing) {
	view, _ := newView(l, "")
	for _, g := range view.coverage(allSlots()).Gaps {
		if g.Corrupt {
			v.report(logDir, fmt.Errorf("%w: %s, so nothing from %s to %s can be restored", ErrCorrupt, g.Why, FormatTime(g.From), FormatTime(g.To)))
		}
	}
	for _, c := range l.Cuts {
		p := &planner{view: view, want: Target{Slots: allSlots()}}
		if _, err := p.planCut(c); err != nil {
			v.report(c.Name(), err)
		}
	}
	for _, k := range l.Kept {
		if name := (&Cut{Title: k.Title, Wall: k.Wall}).Name(); l.Times[name].IsZero() {
			v.report(name, fmt.Errorf("%w: it is kept, but missing", ErrCorrupt))
		}
	}
}

// broken finds the snapshots that are corrupt or reference corrupt data.
func (v *verifier) broken(ctx context.Context, l *Listing) error {
	bad := map[string]bool{}
	for _, d := range v.Problems {
		bad[d.Name] = true
	}
	if len(bad) == 0 {
		return nil
	}
	for i := range l.Snapshots {
		ref := l.Snapshots[i].SnapshotRef
		s, err := Get[Snapshot](ctx, v.b, ref.Name())
		switch {
		case errors.Is(err, ErrCorrupt), errors.Is(err, bucket.ErrArchived):
		case errors.Is(err, bucket.ErrNotFound):
			continue
		case err != nil:
			return err
		case !slices.ContainsFunc(s.Files, func(f File) bool { return bad[f.Key] }):
			continue
		}
		v.Broken = append(v.Broken, ref)
	}
	return nil
}

// Without returns a copy of the listing without the given snapshots. Older snapshots may restore
// the same times by replaying more of the log.
func (l *Listing) Without(broken ...SnapshotRef) *Listing {
	if len(broken) == 0 {
		return l
	}
	less := *l
	less.Snapshots = slices.DeleteFunc(slices.Clone(l.Snapshots), func(s ListedSnapshot) bool { return slices.Contains(broken, s.SnapshotRef) })
	return &less
}

// WithoutPiece returns a copy of the listing without a log piece. Other pieces may hold the same
// records.
func (l *Listing) WithoutPiece(bad Piece) *Listing {
	less := *l
	less.Pieces = slices.DeleteFunc(slices.Clone(l.Pieces), func(p ListedPiece) bool { return p.Piece == bad })
	return &less
}

// PlanVerified is like Plan, but also checks that the snapshots' data exists. It skips corrupt
// snapshots in favor of older ones that reach the same time with more log, and returns those that
// it skipped.
func PlanVerified(ctx context.Context, b bucket.Bucket, l *Listing, want Target) (*Restore, []SnapshotRef, error) {
	var passed []SnapshotRef
	var archived error
	for {
		plan, err := Plan(l.Without(passed...), want)
		if err != nil && archived != nil {
			return nil, nil, archived // not corruption: the operator can retrieve the objects
		}
		if err != nil {
			return nil, passed, err
		}
		v := &verifier{b: b, data: map[string]*requiredObject{}, VerifyResult: &VerifyResult{}}
		chosen := &Listing{}
		for i := range plan.Lines {
			chosen.Snapshots = append(chosen.Snapshots, ListedSnapshot{SnapshotRef: plan.Lines[i].Snapshot})
		}
		err = v.manifests(ctx, chosen)
		if err == nil {
			err = v.objects(ctx)
		}
		if err == nil {
			err = v.broken(ctx, chosen)
		}
		if err != nil || len(v.Broken) == 0 {
			return plan, passed, err
		}
		passed = append(passed, v.Broken...)
		if i := slices.IndexFunc(v.Problems, func(d Problem) bool { return errors.Is(d.Err, bucket.ErrArchived) }); i >= 0 && archived == nil {
			archived = fmt.Errorf("%s: %s: %w", b, v.Problems[i].Name, v.Problems[i].Err)
		}
	}
}

// readers is the number of objects that are read concurrently.
const readers = 4

func (v *verifier) read(ctx context.Context, progress func(done, total int64)) error {
	before := len(v.Problems)
	var done, total int64
	for _, w := range v.data {
		total += w.size
	}
	var mu sync.Mutex
	count := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		done += int64(n)
		progress(done, total)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	for _, name := range slices.Sorted(maps.Keys(v.data)) {
		g.Go(func() error {
			err := v.data[name].check(ctx, v.b, name, v.inspect, count)
			switch {
			case errors.Is(err, bucket.ErrNotFound): // removed by a merge or prune since the listing
			case errors.Is(err, ErrCorrupt):
				v.report(name, err)
			case err != nil:
				return err
			}
			return nil
		})
	}
	err := g.Wait()
	for _, p := range v.Problems[before:] {
		if isDataKey(p.Name) {
			v.CorruptData = append(v.CorruptData, p.Name)
		}
	}
	return err
}

// check reads the object, and returns ErrCorrupt if it is corrupt. inspect may be nil.
func (o *requiredObject) check(ctx context.Context, b bucket.Bucket, name string, inspect Inspector, count func(int)) error {
	object, err := bucket.GetConfirmed(ctx, b, name, 0, -1)
	if err != nil {
		return err
	}
	defer object.Close()
	r := &checksumReader{ReadCloser: io.NopCloser(io.TeeReader(object, progressWriter(count)))}
	if inspect != nil && o.file.Name != "" {
		err = inspect(ctx, o.file, r)
	}
	for buf := make([]byte, sealRead); r.err == nil; {
		_, _ = r.Read(buf)
	}
	switch {
	case !errors.Is(r.err, io.EOF):
		return fmt.Errorf("%s: reading %s: %w", b, name, r.err)
	case r.crc != o.crc:
		return errChecksum
	}
	return err
}

// progressWriter reports the size of each write.
type progressWriter func(int)

func (count progressWriter) Write(p []byte) (int, error) {
	count(len(p))
	return len(p), nil
}

// Newest returns the time of the latest upload, by the storage's clock.
func (l *Listing) Newest() time.Time { return l.clock(time.Unix(1<<40, 0)) }
