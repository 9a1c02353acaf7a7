package bulk

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine"
)

// span is a half-open range of partitions or slots.
type span struct{ first, end int }

// planTasks divides the unwritten partitions into tasks. A task is the unit of parallelism and of
// resumption, and its tables cover a key range that no other task has.
func (j *job) planTasks() (tasks []span, total volume) {
	const (
		minTaskBytes     = 4 << 20
		tasksPerWorker   = 4 // so that all workers finish at about the same time
		usualCompression = 3
	)
	for p, v := range j.stats.partitions {
		if !j.state.Written[p] {
			total.add(v)
		}
	}
	limit := min(max(total.bytes/int64(tasksPerWorker*j.workers()), minTaskBytes), usualCompression*j.builder.TableBytes())
	open, size := false, int64(0)
	for p, v := range j.stats.partitions {
		switch {
		case j.state.Written[p]:
			open = false
		case v.records == 0:
		case open && size+v.bytes <= limit && p != j.control():
			tasks[len(tasks)-1].end, size = p+1, size+v.bytes
		default:
			tasks, open, size = append(tasks, span{p, p + 1}), true, v.bytes
		}
	}
	return tasks, total
}

// writePhase is the state that the workers share.
type writePhase struct {
	*job
	total int64

	mu   sync.Mutex // guards done, job.state and the callbacks
	done int64
}

// writeTables turns the spill files into tables.
func (j *job) writeTables(ctx context.Context) error {
	tasks, total := j.planTasks()
	queue := make(chan span, len(tasks))
	for _, task := range tasks {
		queue <- task
	}
	close(queue)
	phase := &writePhase{job: j, total: total.records}
	phase.advance(0)
	g, ctx := errgroup.WithContext(ctx)
	for range j.workers() {
		w := &worker{writePhase: phase, ctx: ctx, memory: j.Memory / int64(j.workers()), reader: spillReader{fs: j.fs}}
		g.Go(func() error {
			for task := range queue {
				if err := w.run(task); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

func (p *writePhase) advance(records int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += records
	p.Progress(Writing, p.done, p.total)
}

// commit records that a task is complete.
func (p *writePhase) commit(task span, tables []string, failed failures) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := task.first; i < task.end; i++ {
		p.state.Written[i] = true
	}
	for _, path := range tables {
		p.state.Tables = append(p.state.Tables, p.fs.PathBase(path))
	}
	p.state.Failures.Count += failed.Count
	for _, text := range failed.Samples {
		if p.state.Failures.sample(text) {
			p.OnProblem(text)
		}
	}
	return p.saveState()
}

// worker runs one task at a time.
type worker struct {
	*writePhase
	ctx    context.Context
	memory int64
	reader spillReader
	sorter sorter

	// These belong to the current task.
	tables  *engine.TableWriter
	scratch *scratch
}

func (w *worker) run(task span) error {
	prefix := w.workPath(strconv.Itoa(task.first))
	w.tables = w.builder.NewTableWriter(prefix)
	defer w.tables.Abort()
	w.scratch = &scratch{version: w.RedisVersion, ctx: w.ctx, dir: prefix + ".scratch", options: w.storeOptions(w.memory)}
	var err error
	for p := task.first; p < task.end && err == nil; p++ {
		err = w.writePartition(p)
	}
	if err = cmp.Or(err, w.scratch.close()); err != nil {
		return err
	}
	tables, err := w.tables.Finish()
	if err == nil {
		err = w.commit(task, tables, w.scratch.failed)
	}
	for p := task.first; p < task.end && err == nil; p++ {
		if file := w.partitionFile(p); file.size > 0 {
			err = w.fs.Remove(file.path)
		}
	}
	return err
}

func (w *worker) partitionFile(p int) spillFile {
	return spillFile{w.workPath(spillName(p)), w.state.Sizes[p]}
}

func (w *worker) writePartition(p int) error {
	file := w.partitionFile(p)
	slots := span{p * w.slotsPerPartition(), (p + 1) * w.slotsPerPartition()}
	switch {
	case file.size == 0:
		return nil
	case p == w.control():
		if err := w.execute(file, true); err != nil {
			return err
		}
		if err := w.tables.AddLibraries(w.scratch.store); err != nil {
			return err
		}
		return w.tables.AddCatalog(w.scratch.store)
	case w.stats.keyless[p]:
		return w.writeUnsorted(file, slots)
	}
	batches := w.planBatches(slots)
	if len(batches) == 1 {
		return w.writeBatch(file, batches[0])
	}
	files, err := w.split(file, batches)
	for i := 0; i < len(files) && err == nil; i++ {
		if err = w.writeBatch(files[i], batches[i]); err == nil {
			err = w.fs.Remove(files[i].path)
		}
	}
	return err
}

// batch is a range of slots that is processed at once.
type batch struct {
	slots span
	volume
	largestSlot int64 // in records
}

func (b *batch) addSlot(slot int, v volume) {
	b.slots.end = slot + 1
	b.add(v)
	b.largestSlot = max(b.largestSlot, v.records)
}

// fits reports whether a batch can be sorted in memory.
func (w *worker) fits(b batch) bool { return sortMemory(b) <= min(w.memory/2, maxSortBytes) }

// planBatches divides slots into batches that fit into memory or consist of a single slot.
func (w *worker) planBatches(slots span) (batches []batch) {
	for slot := slots.first; slot < slots.end; slot++ {
		v := w.stats.slots[slot]
		if v.records == 0 {
			continue
		}
		if n := len(batches); n > 0 {
			grown := batches[n-1]
			if grown.addSlot(slot, v); w.fits(grown) {
				batches[n-1] = grown
				continue
			}
		}
		b := batch{slots: span{first: slot}}
		b.addSlot(slot, v)
		batches = append(batches, b)
	}
	return batches
}

// split distributes a partition to one temporary spill file per batch.
func (w *worker) split(file spillFile, batches []batch) ([]spillFile, error) {
	first := batches[0].slots.first
	files := make([]spillFile, len(batches))
	fileOf := make([]int, batches[len(batches)-1].slots.end-first)
	for i, b := range batches {
		files[i].path = fmt.Sprintf("%s.%d", file.path, i)
		for slot := b.slots.first; slot < b.slots.end; slot++ {
			fileOf[slot-first] = i
		}
	}
	out := newSpillWriter(w.ctx, w.fs, files, w.memory/16, 1)
	defer out.close()
	err := w.reader.each(w.ctx, file, func(r record) error { return out.add(fileOf[int(r.slot())-first], r) })
	if err != nil {
		return nil, err
	}
	return files, out.flush()
}

func (w *worker) writeBatch(file spillFile, b batch) error {
	if !w.fits(b) {
		return w.writeUnsorted(file, b.slots)
	}
	s := &w.sorter
	s.reset(b, w.Store.Now().UnixMilli())
	if err := w.reader.each(w.ctx, file, s.add); err != nil {
		return err
	}
	if err := s.sort(func(r record) error { return w.scratch.execute(r, true) }); err != nil {
		return err
	}
	if err := w.scratch.commit(); err != nil {
		return err
	}
	defer w.advance(b.records)
	return w.writeSlots(b.slots, s.nextSlot)
}

// writeUnsorted is the path for records that do not fit into memory, or that include a command on
// entire databases. The scratch store sorts them on disk.
func (w *worker) writeUnsorted(file spillFile, slots span) error {
	if err := w.execute(file, false); err != nil {
		return err
	}
	return w.writeSlots(slots, func(uint16) []engine.InlineString { return nil })
}

// execute runs a spill file on the scratch store. Only the control partition reports the errors of
// commands without keys.
func (w *worker) execute(file spillFile, control bool) error {
	n := int64(0)
	err := w.reader.each(w.ctx, file, func(r record) error {
		if n++; n%progressInterval == 0 {
			w.advance(progressInterval)
		}
		return w.scratch.execute(r, control || r.slot() != noSlot)
	})
	if err != nil {
		return err
	}
	w.advance(n % progressInterval)
	return w.scratch.commit()
}

func (w *worker) writeSlots(slots span, stringsOf func(slot uint16) []engine.InlineString) error {
	for slot := uint16(slots.first); int(slot) < slots.end; slot++ {
		if err := w.tables.AddSlot(slot, stringsOf(slot), w.scratch.store); err != nil {
			return err
		}
	}
	return nil
}
