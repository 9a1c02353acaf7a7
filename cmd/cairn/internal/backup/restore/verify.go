package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Verify restores the latest state of each shard into dir, checks all of its data, and
// removes it. It shows the progress on out, and returns the problems found.
func Verify(ctx context.Context, b bucket.Bucket, opener *repo.Opener, l *repo.Listing, dir string, out io.Writer) (problems []string, err error) {
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
		return nil, RequestError{fmt.Errorf("%s is not empty: --restore needs its own directory, which it removes", dir)}
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	plan, err := repo.Plan(l, repo.Target{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for i := range plan.Lines {
		found, err := verifyLine(ctx, out, b, opener, &plan.Lines[i], dir)
		problems = append(problems, found...)
		if err != nil {
			return problems, err
		}
		if err := os.RemoveAll(dir); err != nil {
			return problems, err
		}
	}
	return problems, nil
}

func verifyLine(ctx context.Context, out io.Writer, b bucket.Bucket, opener *repo.Opener, line *repo.RestoreLine, dir string) ([]string, error) {
	var done atomic.Int64
	total := int64(0)
	if snap, err := repo.Get[repo.Snapshot](ctx, b, line.Snapshot.Name()); err == nil {
		total = backup.Size(snap, line)
	}
	bar := progress.NewBar(out, fmt.Sprintf("restoring %.8s", line.Line), "MiB", total>>20)
	defer bar.Follow(&done)()
	o := storeOptions()
	o.Verify = types.Verify
	f := &backup.Fetcher{Bucket: b, Opener: opener, Done: &done}
	return f.Verify(ctx, dir, line, o)
}
