package rollback

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

const (
	valuesSuffix  = ".rdb"
	deletedSuffix = ".deleted.resp"
	reportSuffix  = ".json"

	maxReportBytes = 64 << 10
)

var (
	dataSuffixes = []string{valuesSuffix, deletedSuffix}
	allSuffixes  = []string{valuesSuffix, deletedSuffix, reportSuffix}
)

// directory holds the files. It exists only after the first rollback.
type directory struct {
	fs   vfs.FS
	name string
}

func (d directory) path(id tailID, suffix string) string {
	return d.fs.PathJoin(d.name, id.String()+suffix)
}

func (d directory) create() error {
	if err := fsutil.Mkdir(d.fs, d.name, 0o755); err != nil {
		return err
	}
	return fsutil.SyncDir(d.fs, d.fs.PathDir(d.name))
}

// load deletes unfinished files, and returns the reports, oldest first, even after an error. Data
// without a readable report may be the last copy, so it gets a report without counts.
func (d directory) load() (reports []*report, err error) {
	names, err := d.fs.List(d.name)
	err = ignoreMissing(err)
	seen := map[tailID]bool{}
	for _, name := range names {
		base, _, _ := strings.Cut(name, ".")
		switch id, ok := parseTail(base); {
		case ok && strings.HasSuffix(name, fsutil.TempSuffix):
			err = errors.Join(err, d.fs.Remove(d.fs.PathJoin(d.name, name)))
		case ok && !seen[id] && slices.Contains(allSuffixes, name[len(base):]):
			r, readErr := d.read(id)
			if readErr != nil {
				r = &report{tail: id, Time: time.Now(), Incomplete: true, Pending: true, orphan: true}
				err = errors.Join(err, fmt.Errorf("%v: %w", id, readErr))
			}
			seen[id], reports = true, append(reports, r)
		}
	}
	slices.SortFunc(reports, func(a, b *report) int { return a.Time.Compare(b.Time) })
	return reports, err
}

func (d directory) read(id tailID) (*report, error) {
	f, err := d.fs.Open(d.path(id, reportSuffix))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r := &report{tail: id}
	if err := json.NewDecoder(io.LimitReader(f, maxReportBytes)).Decode(r); err != nil {
		return nil, err
	}
	if r.Time.IsZero() { // it would count as expired
		return nil, errors.New("the report has no time")
	}
	return r, nil
}

func (d directory) store(r *report) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err = errors.Join(err, d.create()); err != nil {
		return err
	}
	return fsutil.ReplaceFile(d.fs, d.path(r.tail, reportSuffix), append(text, '\n'))
}

// stat updates r from its files, and reports whether any of them may exist.
func (d directory) stat(r *report) (exists bool) {
	r.bytes, r.hasValues = 0, false
	for _, suffix := range allSuffixes {
		info, err := d.fs.Stat(d.path(r.tail, suffix))
		exists = exists || !errors.Is(err, iofs.ErrNotExist)
		if err == nil && suffix != reportSuffix {
			r.bytes += info.Size()
			r.hasValues = r.hasValues || suffix == valuesSuffix
		}
	}
	return exists
}

func (d directory) remove(id tailID, suffixes []string) error {
	for _, suffix := range suffixes {
		if err := ignoreMissing(d.fs.Remove(d.path(id, suffix))); err != nil {
			return err
		}
	}
	return ignoreMissing(fsutil.SyncDir(d.fs, d.name))
}

func ignoreMissing(err error) error {
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	return err
}

// output is a data file that is created by the first write, under a temporary name.
type output struct {
	dir  directory
	path string
	file vfs.File
	buf  *bufio.Writer
	size int64
}

func (o *output) Write(p []byte) (int, error) {
	if o.file == nil {
		if err := o.dir.create(); err != nil {
			return 0, err
		}
		f, err := o.dir.fs.Create(o.path+fsutil.TempSuffix, vfs.WriteCategoryUnspecified)
		if err != nil {
			return 0, err
		}
		// One large sync at the end would delay those of the log and of Raft.
		o.file = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 1 << 20})
		o.buf = bufio.NewWriterSize(o.file, 64<<10)
	}
	o.size += int64(len(p))
	return o.buf.Write(p)
}

// finish makes the file durable under its final name, or deletes it if err is not nil. It returns
// the first error.
func (o *output) finish(err error) error {
	if o.file == nil {
		return err
	}
	if err == nil {
		err = o.buf.Flush()
	}
	if err = fsutil.SyncAndClose(o.file, err); err == nil {
		err = fsutil.Rename(o.dir.fs, o.path+fsutil.TempSuffix, o.path)
	}
	if err != nil {
		_ = o.dir.fs.Remove(o.path + fsutil.TempSuffix) // or else at the next start
	}
	return err
}
