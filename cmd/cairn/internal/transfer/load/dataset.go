package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
)

// DatasetOptions describe how the records of ordinary files become keys.
type DatasetOptions struct {
	Format  dataset.Options
	Mapping mapping.Options
	TTL     time.Duration // 0 for none
	// Replace allows keys that contain a record's number to overwrite existing ones.
	Replace bool
	// Partial accepts that records are left out, and that values cannot be read exactly.
	Partial bool
}

// Dataset loads the records of ordinary files, such as CSV, as keys. Add the files, call
// Loader.ReadIndexes, Examine and Loader.PrepareDataset, and then pass Records to Loader.Load.
type Dataset struct {
	// OnKey, if set, is called with the command that fills each key.
	OnKey func(write []string)
	// Preview limits both passes to the start of each file. Truncated is then set if there is more.
	Preview, Truncated bool
	// IndexFailures is set when Records has succeeded.
	IndexFailures []IndexFailure

	fileList
	options DatasetOptions
	mapper  *mapping.Mapper
	size    int64
	rejects *rejects     // nil unless SaveRejects was called
	counter *keyCounter  // nil without a target
	guard   *numberGuard // nil unless the keys must be checked
	indexes []*indexCheck
	stored  storedRecord
}

// NewDataset validates the options. The dataset reports to left, and must be closed.
func NewDataset(ctx context.Context, o DatasetOptions, left *LeftOut) (*Dataset, error) {
	mapper, err := mapping.New(o.Mapping)
	if err = cmp.Or(err, o.Format.Validate()); err != nil {
		return nil, err
	}
	o.Format.Expected, left.Export = mapper.KeyFields(), true
	o.Format.Loss = loss.NewPolicy(func(line string) { left.addRemark(line, false) }, map[loss.Option]bool{loss.Partial: o.Partial})
	return &Dataset{ctx: ctx, left: left, options: o, mapper: mapper}, nil
}

// Close frees the temporary files.
func (d *Dataset) Close() {
	for _, f := range d.files {
		if f.saved != nil {
			f.saved.end(io.EOF)
		}
	}
	if d.rejects != nil {
		d.rejects.close()
	}
}

// Size returns the number of records, or 0 if Examine has not read all of them.
func (d *Dataset) Size() int64 { return d.size }

// Index returns the FT.CREATE command that Examine has derived, or nil.
func (d *Dataset) Index() []string { return d.mapper.Index() }

var errSampled = errors.New("enough records were examined")

// Examine checks the input and determines the types of its columns, before anything is written. A
// pipe must be saved for the second pass, so with Partial, it is read only as far as the types
// need.
func (d *Dataset) Examine(show func(records int64)) error {
	const sampleBytes = spoolMemory / 2
	records, complete := int64(0), true
	var firstRejected error
	omitted := newOmissions(d)
	defer omitted.close()
	for index, f := range d.files {
		copied := &countingWriter{to: f.saved}
		reject := func(r *dataset.Record, cause error) error {
			if firstRejected == nil {
				firstRejected = nameFile(f.name, fmt.Errorf("%s: %w", r.Position, cause))
			}
			return nil
		}
		unreadable := func(r *dataset.Record, cause error) error {
			d.mapper.SkipExamined()
			return reject(r, cause)
		}
		var refused error // not caused by the file
		err := d.read(f, io.TeeReader(f.pipe, copied), unreadable, func(r *dataset.Record) error {
			if err := d.mapper.Examine(r); err != nil {
				return d.mappingFailed(r, err, reject)
			}
			if refused = cmp.Or(d.guard.check(d.mapper.ExaminedKey()), omitted.add(r, d.positionOf(index, r))); refused != nil {
				return refused
			}
			if records++; records%4096 == 0 {
				show(records)
			}
			sampled := records >= mapping.SampleRecords || copied.n > sampleBytes && r.NotData == ""
			needsAll := d.mapper.NeedsAll() || d.guard != nil || omitted != nil
			if f.pipe != nil && sampled && !needsAll {
				complete = false
				return errSampled
			}
			return nil
		})
		if err := cmp.Or(refused, copied.err, ignoreErr(err, errSampled)); err != nil {
			return err
		}
		if err := d.mapper.EndFile(); err != nil {
			return errors.New(d.inFile(f, err.Error()))
		}
		switch saved := io.LimitReader(f.saved, copied.n); {
		case f.pipe == nil:
		case err == nil:
			f.pipe = saved // a terminal would wait for more input after its end
		default:
			f.pipe = io.MultiReader(saved, f.pipe)
		}
	}
	if records == 0 && firstRejected != nil {
		return fmt.Errorf("all records are malformed, starting with %w", firstRejected)
	}
	if err := d.guard.wait(); err != nil {
		return err
	}
	if show(records); complete {
		d.size = records
	}
	defer d.addNotes()
	if err := d.mapper.Prepare(); err != nil {
		return err
	}
	return cmp.Or(omitted.check(), d.mapper.CheckValues(d.options.Format.Loss))
}

func (d *Dataset) addNotes() {
	for _, text := range d.mapper.Notes() {
		d.left.addRemark(text, false)
	}
}

// rejectFunc handles a malformed record, as dataset.Options.Reject does.
type rejectFunc = func(r *dataset.Record, cause error) error

// read makes one pass over a file. It calls reject only after SaveRejects.
func (d *Dataset) read(f *datasetFile, pipe io.Reader, reject rejectFunc, fn func(*dataset.Record) error) error {
	format := d.options.Format
	if d.rejects != nil {
		format.Reject = func(r *dataset.Record, cause error) error { return cmp.Or(reject(r, cause), context.Cause(d.ctx)) }
	}
	var seen preview
	err := d.readFile(f, pipe, format, func(r *dataset.Record) error {
		if d.Preview && !seen.admit(r) {
			d.Truncated = true
			return errPreviewEnd
		}
		return fn(r)
	})
	return ignoreErr(err, errPreviewEnd)
}

// mappingFailed treats a value that does not fit its type like a malformed record.
func (d *Dataset) mappingFailed(r *dataset.Record, err error, reject rejectFunc) error {
	if d.rejects != nil && errors.As(err, new(mapping.ValueError)) {
		return reject(r, err)
	}
	return fmt.Errorf("%s: %w", r.Position, err)
}

// A position in a dataset is the index of a file, shifted by fileShift, plus a line or row number.
const fileShift = 40

func (d *Dataset) positionOf(file int, r *dataset.Record) uint64 {
	d.files[file].unit = r.Unit
	return uint64(file)<<fileShift | uint64(r.Number)
}

func (d *Dataset) describe(position uint64) string {
	f := d.files[position>>fileShift]
	return d.inFile(f, dataset.Position{Unit: f.unit, Number: int(position & (1<<fileShift - 1))}.String())
}

// Records yields the commands that replace the keys. Of the records with the same key, the last one
// remains.
func (d *Dataset) Records(yield func([]string) error) error {
	repeats := mapping.NewRepeats()
	defer repeats.Close()
	defer d.addNotes()
	var err error
	for i := 0; i < len(d.files) && err == nil; i++ {
		err = d.storeFile(i, repeats, yield)
	}
	if d.rejects != nil && (err == nil || d.rejects.records > 0) {
		err = errors.Join(err, d.rejects.commit(d.left))
	}
	if d.Rejected() > 0 {
		d.explainReload()
	}
	if err != nil {
		return err
	}
	repeated, err := d.countRepeats(repeats, d.left, d.counter.repeated)
	d.left.Keys -= repeated
	return cmp.Or(err, d.collectIndexFailures())
}

// storeFile makes the second pass over one file.
func (d *Dataset) storeFile(index int, repeats *mapping.Repeats, yield func([]string) error) error {
	f := d.files[index]
	var position uint64
	var failed error // not caused by the file
	d.left.position = func() string { return d.describe(position) }
	reject := func(r *dataset.Record, cause error) error {
		d.left.skip("malformed records", printable(d.inFile(f, fmt.Sprintf("%s: %v", r.Position, cause))))
		failed = d.rejects.add(r)
		return failed
	}
	unreadable := func(r *dataset.Record, cause error) error {
		d.mapper.SkipNumber()
		return reject(r, cause)
	}
	err := d.read(f, f.pipe, unreadable, func(r *dataset.Record) error {
		position = d.positionOf(index, r)
		switch write, skipped, err := d.mapper.Map(r); {
		case err != nil:
			return d.mappingFailed(r, err, reject)
		case write == nil:
			d.left.skip(skipped, d.describe(position))
			failed = d.rejects.add(r)
		default:
			d.stored.reset(write)
			for _, c := range d.indexes {
				c.check(&d.stored, d.left.position)
			}
			if failed = d.store(write, yield); failed == nil && d.options.Partial { // Examine has refused repeats otherwise
				failed = repeats.Add(write[1], position)
			}
		}
		return failed
	})
	return cmp.Or(failed, err)
}

func (d *Dataset) store(write []string, yield func([]string) error) error {
	if d.left.Keys++; d.OnKey != nil {
		d.OnKey(write)
	}
	key, expireAt := write[1], ""
	if ttl := d.options.TTL; ttl > 0 {
		expireAt = strconv.FormatInt(d.left.clock().Add(ttl).UnixMilli(), 10)
	}
	if d.counter.repliesTo(write) {
		yield = d.counter.send
	} else if err := d.counter.beforeWrite(key); err != nil {
		return err
	}
	switch {
	case write[0] == "SET" && expireAt != "":
		return yield(append(write, "PXAT", expireAt))
	case write[0] == "SET":
		return yield(write)
	case d.left.Chunks: // the request that an applier would build, at a fraction of the cost
		parts := valueParts{key: key, part: [][]string{write}, args: len(write)}
		if expireAt != "" {
			parts.part, parts.args = [][]string{write, {"PEXPIREAT", key, expireAt}}, len(write)+3
		}
		return yield(parts.request(0))
	}
	return replaceKey(key, yield, func() error {
		if err := yield([]string{"DEL", key}); err != nil {
			return err
		}
		if err := yield(write); err != nil || expireAt == "" {
			return err
		}
		return yield([]string{"PEXPIREAT", key, expireAt})
	})
}

// countRepeats adds the records that a later one replaces to left, and names the earliest cases.
func (d *Dataset) countRepeats(repeats *mapping.Repeats, left *LeftOut, each func(key string)) (int64, error) {
	type repeat struct {
		key          string
		first, again uint64
	}
	var earliest []repeat
	count := int64(0)
	err := repeats.Each(d.ctx, func(key string, first, again uint64) {
		count++
		each(key)
		earliest = append(earliest, repeat{key, first, again})
		slices.SortFunc(earliest, func(a, b repeat) int { return cmp.Compare(a.again, b.again) })
		earliest = earliest[:min(len(earliest), maxSamples)]
	})
	for i := range count {
		sample := ""
		if i < maxSamples {
			r := earliest[i]
			sample = fmt.Sprintf("%s in %s and %s", quoted(r.key), d.describe(r.first), d.describe(r.again))
		}
		left.skip("records with a repeated key, which a later record replaces", sample)
	}
	return count, err
}

// Input returns the examined dataset, with its index, for a load without a server.
func (d *Dataset) Input() *Input {
	d.left.Chunks = true
	return &Input{Left: d.left, records: func(yield func([]string) error) error {
		d.left.position = func() string { return "--index" }
		if create := d.Index(); create != nil {
			if err := yield(create); err != nil {
				return err
			}
		}
		return d.Records(yield)
	}}
}

// ParseTTL parses a number of seconds, or a duration such as 90m or 7d.
func ParseTTL(text string) (time.Duration, error) {
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	ttl, err := timespec.ParseDuration(text)
	if err != nil || ttl < time.Millisecond {
		return 0, errors.New("expected a positive number of seconds, or a duration such as 90m, 12h or 7d")
	}
	return ttl, nil
}
