package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// IsCorruptSnapshot reports whether a restore has failed because of a corrupt store file.
func IsCorruptSnapshot(err error) bool {
	return errors.As(err, new(*backup.CorruptSnapshotError)) || errors.Is(err, engine.ErrCorrupt)
}

// restoreWithFallback restores want, and falls back to an older snapshot or other log objects if it
// finds corruption.
func (j *Job) restoreWithFallback(ctx context.Context, want repo.Target, r *backup.RestoreState) error {
	listing := j.listing
	for {
		err := j.restore(ctx, listing, want, r)
		if piece, ok := errors.AsType[*repo.CorruptPieceError](err); ok {
			if listing, err = j.skipCorruptPiece(listing, want, r.Moment, piece, err); err != nil {
				return err
			}
			continue
		}
		var corrupt *backup.CorruptSnapshotError
		if !errors.As(err, &corrupt) {
			return err
		}
		fmt.Fprintln(j.req.Stderr, corrupt)
		older := listing.Without(corrupt.SnapshotRef)
		if want.Cut == "" {
			want.Time = r.Moment // other shards may already have been restored to this time
		}
		if _, planErr := repo.Plan(older, want); planErr != nil {
			return err // no other snapshot can reach the target
		}
		listing = older
		j.printSnapshotFallback(corrupt.SnapshotRef)
	}
}

func (j *Job) printSnapshotFallback(s repo.SnapshotRef) {
	fmt.Fprintf(j.req.Stderr, "the snapshot of %s is corrupt; using an older one and replaying more log\n", repo.FormatTime(time.UnixMilli(s.Wall)))
}

// checkPlan returns an error if a plan would restore less than the user has asked for.
func (j *Job) checkPlan(ctx context.Context, listing *repo.Listing, want repo.Target, plan *repo.Restore) error {
	if err := j.requireNewest(listing, want, plan.Time); err != nil {
		return err
	}
	return (&backup.Fetcher{Bucket: j.bucket, Opener: j.opener}).CheckMoves(ctx, plan)
}

// requireNewest returns an error if the user asked for the newest state, but the plan stops early
// because later log is unusable. Only the user can accept the loss of those writes, with --at.
func (j *Job) requireNewest(listing *repo.Listing, want repo.Target, pointInTime time.Time) error {
	if j.req.At != "" || !want.Time.IsZero() { // a resumed restore has passed this check
		return nil
	}
	gap := repo.GapAfterNewest(listing, want)
	if gap == nil {
		return nil
	}
	return fmt.Errorf("the backup has log records up to %s, but those from %s onward cannot be used, because %s. "+
		"To restore the newest state before that, add --at %q",
		repo.FormatTime(gap.To), repo.FormatTime(gap.From), gap.Why, repo.FormatTime(pointInTime))
}

// skipCorruptPiece returns the listing without a corrupt log piece, if the remaining pieces reach
// the same point in time. Otherwise it returns err, extended with the latest restorable time before
// the corruption.
func (j *Job) skipCorruptPiece(listing *repo.Listing, want repo.Target, pointInTime time.Time, corrupt *repo.CorruptPieceError, err error) (*repo.Listing, error) {
	if want.Cut == "" {
		want.Time = pointInTime
	}
	intact := listing.WithoutPiece(corrupt.Piece)
	if len(intact.Pieces) == len(listing.Pieces) { // the piece is newer than the listing
		return nil, err
	}
	_, planErr := repo.Plan(intact, want)
	if planErr == nil {
		fmt.Fprintf(j.req.Stderr, "%v. Using other objects that contain the same log\n", err)
		return intact, nil
	}
	before := repo.NewestUntil(intact, want, pointInTime)
	if before.IsZero() {
		return nil, fmt.Errorf("%w. Nothing before it can be restored: %w", err, planErr)
	}
	return nil, fmt.Errorf("%w. The latest state before it can be restored with --at %q", err, repo.FormatTime(before))
}
