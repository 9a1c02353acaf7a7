package repo

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Verified tells what Verify has looked at and found.
type Verified struct {
	Objects int
	Bytes   int64 // of these objects
	Damage  []Damage
	// Broken are the snapshots that a part of their data is missing of; see Listing.Without.
	Broken []SnapshotRef
}

// Verify looks whether all that the backups need is there and whole. It needs no private key. With
// read it reads every byte as well, and compares checksums; it tells progress how many bytes of how
// many it has read.
func Verify(ctx context.Context, b bucket.Bucket, l *Listing, read bool, progress func(done, total int64)) (*Verified, error) {
	v := &verifier{b: b, data: map[string]*wanted{}, Verified: &Verified{Damage: slices.Clone(l.Damage), Objects: len(l.Times) + len(l.Pieces) + 1}}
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
	v.moments(l.Without(v.Broken...))
	slices.SortFunc(v.Damage, func(a, b Damage) int { return strings.Compare(a.Name, b.Name) })
	return v.Verified, nil
}

// wanted is an object that has to be there.
type wanted struct {
	size  int64
	crc   uint32
	by    string // a manifest that names it
	found bool
}

type verifier struct {
	b    bucket.Bucket
	data map[string]*wanted
	mu   sync.Mutex
	*Verified
}

func (v *verifier) tell(name string, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Damage = append(v.Damage, Damage{name, err})
}

// manifests gathers what they name.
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
			case errors.Is(err, ErrDamaged), errors.Is(err, bucket.ErrArchived):
				v.tell(name, err)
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
					v.data[f.Key] = &wanted{size: f.Stored, crc: f.CRC, by: name}
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// objects looks the files' data up.
func (v *verifier) objects(ctx context.Context) error {
	var cold []bucket.Object
	err := v.b.List(ctx, dataFolder, "", func(o bucket.Object) error {
		if w := v.data[o.Name]; w != nil {
			w.found = true
			v.Objects++
			v.Bytes += o.Size
			if o.Size != w.size {
				v.tell(o.Name, fmt.Errorf("%w: it has %d bytes instead of %d; %s needs it", ErrDamaged, o.Size, w.size, w.by))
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
	gone := map[string]bool{} // manifests that were pruned meanwhile, with what they named
	for name, w := range v.data {
		if w.found {
			continue
		}
		if _, known := gone[w.by]; !known {
			r, err := v.b.Get(ctx, w.by, 0, 1)
			if err == nil {
				err = r.Close()
			}
			if err != nil && !errors.Is(err, bucket.ErrNotFound) {
				return err
			}
			gone[w.by] = err != nil
		}
		if !gone[w.by] {
			v.tell(name, fmt.Errorf("%w: it is missing; %s needs it", ErrDamaged, w.by))
		}
		delete(v.data, name)
	}
	return nil
}

// archived reports the objects that a restore cannot read because of their storage class.
func (v *verifier) archived(ctx context.Context, objects []bucket.Object) error {
	found, err := bucket.FindArchived(ctx, v.b, objects)
	for name, why := range found {
		v.tell(name, why)
		delete(v.data, name)
	}
	return err
}

// log looks at the sizes of its pieces.
func (v *verifier) log(l *Listing) {
	for i := range l.Pieces {
		p := &l.Pieces[i]
		v.Bytes += p.Stored
		if p.Stored != p.Size {
			v.tell(p.Name(), fmt.Errorf("%w: it has %d bytes instead of %d", ErrDamaged, p.Stored, p.Size))
			continue
		}
		v.data[p.Name()] = &wanted{size: p.Size, crc: p.CRC, found: true}
	}
}

// moments finds log that is missing: its names alone don't tell.
func (v *verifier) moments(l *Listing) {
	view, _ := look(l, "")
	for _, g := range view.reach(allSlots()).Gaps {
		if g.Damage {
			v.tell(logFolder, fmt.Errorf("%w: %s, so nothing from %s to %s can be restored", ErrDamaged, g.Why, FormatTime(g.From), FormatTime(g.To)))
		}
	}
	for _, c := range l.Cuts {
		p := &planner{view: view, want: Want{Slots: allSlots()}}
		if _, err := p.place(c); err != nil {
			v.tell(c.Name(), err)
		}
	}
}

// broken finds the snapshots that need damaged data, or are damaged themselves.
func (v *verifier) broken(ctx context.Context, l *Listing) error {
	damaged := map[string]bool{}
	for _, d := range v.Damage {
		damaged[d.Name] = true
	}
	if len(damaged) == 0 {
		return nil
	}
	for i := range l.Snapshots {
		ref := l.Snapshots[i].SnapshotRef
		s, err := Get[Snapshot](ctx, v.b, ref.Name())
		switch {
		case errors.Is(err, ErrDamaged), errors.Is(err, bucket.ErrArchived):
		case errors.Is(err, bucket.ErrNotFound):
			continue
		case err != nil:
			return err
		case !slices.ContainsFunc(s.Files, func(f File) bool { return damaged[f.Key] }):
			continue
		}
		v.Broken = append(v.Broken, ref)
	}
	return nil
}

// Without returns the listing without some snapshots: what they would have restored, older ones
// may, with more log.
func (l *Listing) Without(broken ...SnapshotRef) *Listing {
	if len(broken) == 0 {
		return l
	}
	less := *l
	less.Snapshots = slices.DeleteFunc(slices.Clone(l.Snapshots), func(s ListedSnapshot) bool { return slices.Contains(broken, s.SnapshotRef) })
	return &less
}

// WithoutPiece returns the listing without a piece of log: others may have the same records.
func (l *Listing) WithoutPiece(damaged Piece) *Listing {
	less := *l
	less.Pieces = slices.DeleteFunc(slices.Clone(l.Pieces), func(p ListedPiece) bool { return p.Piece == damaged })
	return &less
}

// PlanWhole is Plan with a look at whether the snapshots' data is there. Snapshots that are damaged
// are passed over, and returned: an older one with more log leads to the same moment.
func PlanWhole(ctx context.Context, b bucket.Bucket, l *Listing, want Want) (*Restore, []SnapshotRef, error) {
	var passed []SnapshotRef
	var archived error
	for {
		plan, err := Plan(l.Without(passed...), want)
		if err != nil && archived != nil {
			return nil, nil, archived // nothing is damaged, and the operator can get the objects back
		}
		if err != nil {
			return nil, passed, err
		}
		v := &verifier{b: b, data: map[string]*wanted{}, Verified: &Verified{}}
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
		if i := slices.IndexFunc(v.Damage, func(d Damage) bool { return errors.Is(d.Err, bucket.ErrArchived) }); i >= 0 && archived == nil {
			archived = fmt.Errorf("%s: %s: %w", b, v.Damage[i].Name, v.Damage[i].Err)
		}
	}
}

// readers is how many objects are read at a time.
const readers = 4

func (v *verifier) read(ctx context.Context, progress func(done, total int64)) error {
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
			crc, err := checksum(ctx, v.b, name, count)
			switch {
			case errors.Is(err, bucket.ErrNotFound): // a merge or a prune has removed it since
			case err != nil:
				return err
			case crc != v.data[name].crc:
				v.tell(name, errChanged)
			}
			return nil
		})
	}
	return g.Wait()
}

func checksum(ctx context.Context, b bucket.Bucket, name string, count func(int)) (uint32, error) {
	r, err := b.Get(ctx, name, 0, -1)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	crc, buf := uint32(0), make([]byte, sealRead)
	for {
		n, err := r.Read(buf)
		crc = crc32.Update(crc, castagnoli, buf[:n])
		count(n)
		if errors.Is(err, io.EOF) {
			return crc, nil
		}
		if err != nil {
			return 0, fmt.Errorf("%s: reading %s: %w", b, name, err)
		}
	}
}

// Keep has retention leave a named backup alone, or lets it go again. It returns the backup, and an
// error if that can't be restored any more.
func Keep(ctx context.Context, b bucket.Bucket, title string, on bool) (*Cut, error) {
	l, err := Load(ctx, b)
	if err != nil {
		return nil, err
	}
	cut, err := l.cut(title)
	if err != nil {
		return nil, err
	}
	k := &Kept{Title: cut.Title, Wall: cut.Wall}
	if !on {
		return cut, b.Delete(ctx, k.Name())
	}
	if err := Put(ctx, b, k); err != nil {
		return nil, err
	}
	// A prune that runs at the same time may have begun to remove it.
	if l, err = Load(ctx, b); err == nil {
		_, err = Plan(l, Want{Cut: title})
	}
	return cut, err
}

// Lasts reports whether retention leaves a backup alone.
func (l *Listing) Lasts(c *Cut) bool {
	return slices.ContainsFunc(l.Kept, func(k *Kept) bool { return k.Title == c.Title && k.Wall == c.Wall })
}

// Newest is when something was put last, by the storage's clock.
func (l *Listing) Newest() time.Time { return l.clock(time.Unix(1<<40, 0)) }
