package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	probeBytes = 64 << 20
	probeTime  = 3 * time.Second
	// replayRate is the speed of log replay, in bytes per second; see
	// the backup mode of bench/compare.
	replayRate = 80 << 20
)

// estimate prints the expected duration of the restore, based on reading a sample of the snapshot.
func (j *Job) estimate(ctx context.Context, w io.Writer, restorer *backup.Restorer) error {
	began := time.Now()
	read, files := int64(0), int64(0)
	for _, snap := range restorer.Snapshots {
		files += snap.Bytes
		for i := range snap.Files {
			if read >= probeBytes || time.Since(began) > probeTime {
				break
			}
			n, err := readProbe(ctx, restorer, snap, &snap.Files[i])
			if err != nil {
				return err
			}
			read += n
		}
	}
	rate := float64(max(read, 1)) / max(time.Since(began), time.Millisecond).Seconds()
	log := restorer.Size() - files
	takes := time.Duration(float64(files+log)/rate*float64(time.Second)) + time.Duration(float64(log)/replayRate*float64(time.Second))
	where := j.dir
	if j.export != "" {
		where += " and exported to " + j.export
	}
	fmt.Fprintf(w, "%s would be read and written to %s, in about %v (measured: %s/s with one reader)\n", human.Bytes(files+log), where,
		takes.Round(time.Second), human.Bytes(int64(rate)))
	return nil
}

func readProbe(ctx context.Context, restorer *backup.Restorer, snap *repo.Snapshot, file *repo.File) (int64, error) {
	r, err := restorer.Bucket.Get(ctx, file.Key, 0, -1)
	if err != nil {
		return 0, err
	}
	var content io.Reader = r
	if len(snap.Encrypted) > 0 {
		if content, err = restorer.Opener.Open(r); err != nil {
			return 0, errors.Join(err, r.Close())
		}
	}
	n, err := io.Copy(io.Discard, io.LimitReader(content, probeBytes))
	return n, errors.Join(err, r.Close())
}
