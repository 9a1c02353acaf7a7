package rdb

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
)

// Commands cannot recreate a consumer's times, or a pending entry whose stream entry was deleted. A
// stream is therefore rebuilt in three steps: RESTORE of a skeleton that has the groups and Cairn's
// idempotency records but no entries, XADD for each entry, and then commands that set the IDs and
// Redis's idempotency records.

// maxSkeleton limits the number of pending entries in a skeleton, because RESTORE writes them in
// one transaction. Any further pending entries are created with XCLAIM.
const maxSkeleton = maxElements / 2

// streamTail holds all parts of a stream except its entries.
type streamTail struct {
	state    streamState
	groups   []tailGroup
	commands [][]string // to run after the entries are added

	idempotency Idempotency
	records     []types.IdempotencyRecord
}

type tailGroup struct {
	name      string
	last      streamID
	read      int64
	consumers []tailConsumer
}

type tailConsumer struct {
	name         string
	seen, active int64
	pending      []delivery
}

// visitor returns a visitor that fills t and ignores the entries.
func (t *streamTail) visitor(key string) *streamVisitor {
	var group *tailGroup
	var consumer *tailConsumer
	pending := 0
	return &streamVisitor{
		entry: func(streamID, [][]byte) error { return nil },
		state: func(s streamState) error {
			t.state = s
			return nil
		},
		group: func(name []byte, last streamID, read int64) error {
			t.groups = append(t.groups, tailGroup{name: string(name), last: last, read: read})
			group = &t.groups[len(t.groups)-1]
			return nil
		},
		consumer: func(name []byte, seen, active int64) error {
			group.consumers = append(group.consumers, tailConsumer{name: string(name), seen: seen, active: active})
			consumer = &group.consumers[len(group.consumers)-1]
			return nil
		},
		pending: func(d delivery) error {
			if pending++; pending <= maxSkeleton {
				consumer.pending = append(consumer.pending, d)
				return nil
			}
			t.commands = append(t.commands, []string{"XCLAIM", key, group.name, consumer.name, "0", d.id.text(),
				"TIME", strconv.FormatInt(d.at, 10), "RETRYCOUNT", strconv.FormatUint(d.count, 10), "FORCE", "JUSTID"})
			return nil
		},
		idempotency: func(m Idempotency) error {
			if t.idempotency = m; m.HasLimits() {
				t.commands = append(t.commands, []string{"XCFGSET", key,
					"IDMP-DURATION", strconv.FormatUint(m.Seconds, 10), "IDMP-MAXSIZE", strconv.FormatUint(m.Most, 10)})
			}
			return nil
		},
		idempotencyRecord: func(r types.IdempotencyRecord) error {
			t.records = append(t.records, r)
			return nil
		},
		idempotencyKey: func(producer, name []byte, id streamID) error {
			t.commands = append(t.commands, []string{"XIDMPRECORD", key, string(producer), string(name), id.text()})
			return nil
		},
	}
}

// skeleton returns the payload of a stream with t's groups, no entries and the last ID 0-0.
func (t *streamTail) skeleton(version int) []byte {
	w := writer{version: Version}
	switch {
	case len(t.records) > 0:
		w.version = redisVersion
		w.kind(kindStreamCairn)
	case version >= sharedVersion:
		w.version = sharedVersion
		w.kind(kindStream3)
	default:
		w.kind(kindStream2)
	}
	w.raw(make([]byte, 8)) // no listpacks; the length and the three IDs are zero
	w.length(t.state.added)
	w.length(uint64(len(t.groups)))
	for _, g := range t.groups {
		w.string([]byte(g.name))
		w.length(g.last.ms)
		w.length(g.last.seq)
		w.length(uint64(g.read))
		var all deliveries
		for _, c := range g.consumers {
			all = append(all, c.pending...)
		}
		all.sort()
		w.length(uint64(len(all)))
		for _, d := range all {
			w.raw(d.id.append(nil))
			w.littleEndian(uint64(d.at))
			w.length(d.count)
		}
		w.length(uint64(len(g.consumers)))
		for _, c := range g.consumers {
			w.string([]byte(c.name))
			w.littleEndian(uint64(c.seen))
			if w.version >= sharedVersion {
				w.littleEndian(uint64(c.active))
			}
			w.length(uint64(len(c.pending)))
			for _, d := range c.pending {
				w.raw(d.id.append(nil))
			}
		}
	}
	if m := t.idempotency; len(t.records) > 0 {
		w.lengths(m.Seconds, m.Most, m.Added, m.Repeated, uint64(len(t.records)))
		for _, r := range t.records {
			w.idempotencyRecord(r)
		}
	}
	return appendFooter(w.buf, 0, w.version)
}

// rebuild yields the commands for a stream. entries must read the stream's entries using the given
// reader.
func (c *emitter) rebuild(t *streamTail, kind byte, entries func(r *streamReader) error) error {
	if err := c.yield("RESTORE", c.key, "0", string(t.skeleton(c.version)), "REPLACE"); err != nil {
		return err
	}
	err := entries(&streamReader{kind: kind, visit: &streamVisitor{entry: func(id streamID, fields [][]byte) error {
		args := []string{"XADD", c.key, id.text()}
		for _, f := range fields {
			args = append(args, string(f))
		}
		return c.yield(args...)
	}}})
	if err == nil {
		err = c.yield("XSETID", c.key, t.state.last.text(),
			"ENTRIESADDED", strconv.FormatUint(t.state.added, 10), "MAXDELETEDID", t.state.maxDeleted.text())
	}
	for i := 0; i < len(t.commands) && err == nil; i++ {
		err = c.yield(t.commands[i]...)
	}
	return err
}

// stream yields the commands for a stream that is in memory.
func (c *emitter) stream(v *Value) error {
	var tail streamTail
	if err := v.eachOfStream(tail.visitor(c.key)); err != nil {
		return err
	}
	return c.rebuild(&tail, v.kind, func(r *streamReader) error {
		r.reader = v.reader()
		return r.times(r.node)
	})
}

// emitStream reads a long stream and yields its commands. The groups are needed first but follow
// the entries in the file, so the entries are buffered in a temporary file.
func (f *File) emitStream(long *longValue, c *emitter) error {
	spool, err := os.CreateTemp("", "cairn-stream-*")
	if err != nil {
		return fmt.Errorf("failed to buffer a large stream (TMPDIR sets the directory): %w", err)
	}
	defer spool.Close()
	_ = os.Remove(spool.Name())
	var tail streamTail
	var sizes []int
	first := streamReader{maxLen: int64(f.limit), kind: long.kind, visit: tail.visitor(c.key)}
	err = f.eachPart(long, func(part []byte) error {
		sizes = append(sizes, len(part))
		if _, err := spool.Write(part); err != nil {
			return err
		}
		return first.nodes(part)
	})
	if err != nil {
		return err
	}
	f.beginCapture(f.limit)
	err = f.walk(long.rest)
	if first.rest = f.endCapture(); err != nil {
		return err
	}
	if f.overLimit {
		return errors.New("the stream's consumer groups exceed the size limit")
	}
	if err := first.tail(); err != nil {
		return err
	}
	return c.rebuild(&tail, long.kind, func(r *streamReader) error {
		r.maxLen = int64(f.limit)
		_, err := spool.Seek(0, io.SeekStart)
		for i := 0; i < len(sizes) && err == nil; i++ {
			part := make([]byte, sizes[i])
			if _, err = io.ReadFull(spool, part); err == nil {
				err = r.nodes(part)
			}
		}
		return err
	})
}

// nodes reads all listpacks in part.
func (r *streamReader) nodes(part []byte) (err error) {
	for r.rest = part; len(r.rest) > 0 && err == nil; {
		err = r.node()
	}
	return err
}

func (a streamID) text() string {
	return strconv.FormatUint(a.ms, 10) + "-" + strconv.FormatUint(a.seq, 10)
}
