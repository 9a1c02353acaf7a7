package main

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// tellBeyond warns, if the newest moment is wanted, that there is newer log which can't be used.
func (c *restoreCmd) tellBeyond(out *output, listing *repo.Listing, want repo.Want, moment time.Time) {
	if c.At != "" {
		return
	}
	text := beyondText(listing, want, moment)
	if text != "" && text != c.beyond {
		fmt.Fprintln(out.stderr, text)
	}
	c.beyond = text
}

// beyondText is empty if all log can be used.
func beyondText(listing *repo.Listing, want repo.Want, moment time.Time) string {
	gap := repo.Beyond(listing, want)
	if gap == nil {
		return ""
	}
	return fmt.Sprintf("WARNING: the restored state goes up to %s. There is newer log, up to %s, but from %s on it can't be used, because %s",
		repo.FormatTime(moment), repo.FormatTime(gap.To), repo.FormatTime(gap.From), gap.Why)
}

// passPiece returns the listing without a damaged piece of log if others lead to the same moment.
// Else its error is err with the newest moment before the damage.
func passPiece(out *output, listing *repo.Listing, want repo.Want, moment time.Time, damaged *repo.DamagedPiece, err error) (*repo.Listing, error) {
	if want.Cut == "" {
		want.Time = moment
	}
	less := listing.WithoutPiece(damaged.Piece)
	if len(less.Pieces) == len(listing.Pieces) { // it was made since the storage was listed
		return nil, err
	}
	_, planErr := repo.Plan(less, want)
	if planErr == nil {
		fmt.Fprintf(out.stderr, "%v. Other objects have the same log, so these are taken\n", err)
		return less, nil
	}
	before := repo.NewestUntil(less, want, moment)
	if before.IsZero() {
		return nil, fmt.Errorf("%w. Nothing before it can be restored: %w", err, planErr)
	}
	return nil, fmt.Errorf("%w. The newest moment before it can be restored with --at %q", err, repo.FormatTime(before))
}
