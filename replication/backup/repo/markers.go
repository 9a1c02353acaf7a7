package repo

import (
	"context"
	"strings"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Snapshots share objects, so a corrupt one would affect every later snapshot of a node that keeps
// the file. A reader that finds one therefore writes an empty marker beside it, and the node then
// uploads the file under a new name. Restores ignore markers, so a wrong one costs only an upload.

const (
	markerSuffix = ".corrupt"
	// markTimeout limits each write, because full storage is retried indefinitely.
	markTimeout = 10 * time.Second
)

// MarkedObject returns the name of the data object that a marker describes. ok is false if name is
// not that of a marker.
func MarkedObject(name string) (object string, ok bool) {
	object, ok = strings.CutSuffix(name, markerSuffix)
	return object, ok && isDataKey(object)
}

func isDataKey(name string) bool {
	_, _, err := ParseDataKey(name)
	return err == nil
}

// MarkCorrupt records that later snapshots must not reuse the given data objects.
func MarkCorrupt(ctx context.Context, b bucket.Bucket, objects ...string) error {
	for _, name := range objects {
		try, cancel := context.WithTimeout(ctx, markTimeout)
		marked, err := bucket.Exists(try, b, name+markerSuffix)
		if err == nil && !marked { // every later verification finds the object again
			_, err = b.Put(try, name+markerSuffix, strings.NewReader(""), 0)
		}
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckObject reads a data object, and returns ErrCorrupt unless it has the checksum crc. It calls
// count with the size of each read.
func CheckObject(ctx context.Context, b bucket.Bucket, name string, crc uint32, count func(int)) error {
	return (&requiredObject{crc: crc}).check(ctx, b, name, nil, count)
}
