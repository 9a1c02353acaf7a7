package replication

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// rangeSource is the replica side of a connection in modeRanges.
type rangeSource struct {
	f *fetch
	// at is the last position that the primary has sent. Its start is that of the held log.
	at position
}

// newRangeSource keeps the connection alive, and calls tick regularly, until stop closes it.
func (c *linkConn) newRangeSource(ctx context.Context, p *progress, tick func()) (s *rangeSource, stop func()) {
	s = &rangeSource{f: c.newFetch(ctx, p)}
	s.f.onNext = c.touch
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	var wg sync.WaitGroup
	wg.Go(func() {
		for wake.Sleep(ctx, ackPeriod) == nil {
			tick()
			_ = c.w.write(frameAck, 0, u64(0), u64(0), u64(0), u64(uint64(time.Since(c.began)))) // the reader detects errors
		}
	})
	return s, func() {
		cancel()
		wg.Wait()
		c.l.m.fetched.Add(uint64(p.done.Load()))
	}
}

func (s *rangeSource) send(op rangeOp, from, to uint64) error {
	return s.f.w.write(frameRequest, 0, []byte{byte(op)}, u64(from), u64(to))
}

func (s *rangeSource) receive(kind frameKind) (*fields, error) {
	f, err := s.f.next()
	if err == nil && f.kind != kind {
		err = errFrame
	}
	return f.parse(), err
}

// call performs an operation whose only reply is the primary's position.
func (s *rangeSource) call(op rangeOp, from uint64) error {
	if err := s.send(op, from, 0); err != nil {
		return err
	}
	return s.receivePosition()
}

func (s *rangeSource) receivePosition() error {
	p, err := s.receive(framePosition)
	if err != nil {
		return err
	}
	at := position{start: p.u64(), end: p.u64(), link: p.u32()}
	if at.terms, err = parseTerms(p.b); err != nil || !p.ok || at.end < max(at.start, s.at.end) {
		return errFrame
	}
	at.terms = slices.DeleteFunc(at.terms, func(t wal.Term) bool { return t.Start >= at.end })
	s.at = at
	return nil
}

// sizes returns the size of the primary's store.
func (s *rangeSource) sizes() (z storeSize, err error) {
	if err := s.send(opSizes, 0, 0); err != nil {
		return z, err
	}
	p, err := s.receive(frameSizes)
	if err != nil {
		return z, err
	}
	z.files, z.slots = int64(p.u64()), make([]int64, keys.Slots)
	for i := range z.slots {
		z.slots[i] = int64(p.u64())
	}
	if !p.ok {
		return z, errFrame
	}
	return z, nil
}

// copyRange requests a copy of slots. Before the reader returns io.EOF, it updates s.at and calls
// received.
func (s *rangeSource) copyRange(r engine.SlotRange, received func() error) io.Reader {
	return &chunkReader{f: s.f, err: noEOF(s.send(opCopy, uint64(r.First), uint64(r.Last))), atEnd: func() error {
		if err := s.receivePosition(); err != nil {
			return err
		}
		return received()
	}}
}

// records calls fn for each log record from an offset up to s.at.end.
func (s *rangeSource) records(from engine.Offset, fn func(*wal.Verbatim) error) error {
	if from >= s.at.end { // there would be no reply, so the next request could find this one queued
		return nil
	}
	if err := s.send(opLog, from, s.at.end); err != nil {
		return err
	}
	for pending := []byte(nil); from < s.at.end; {
		v, size, ok, err := wal.DecodeRecord(pending, from, nil)
		if ok {
			from, pending, err = v.End, pending[size:], fn(&v)
		} else if err == nil {
			var p *fields
			if p, err = s.receive(frameLog); err == nil && p.u64() != from+uint64(len(pending)) {
				err = errFrame
			}
			pending = append(pending, p.b...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// chunkReader reads the file of session.sendAsFile. It returns io.EOF only if the file is complete.
type chunkReader struct {
	f     *fetch
	atEnd func() error // may be nil
	rest  []byte
	at    uint64
	crc   uint32
	err   error
}

func (r *chunkReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		last, err := r.next()
		if r.err = noEOF(err); last && err == nil {
			r.err = io.EOF
		}
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func (r *chunkReader) next() (last bool, err error) {
	f, err := r.f.next()
	switch p := f.parse(); {
	case err != nil:
		return false, err
	case f.kind == frameDecision:
		return false, errRepairTooLarge
	case f.kind == frameChunk && p.u32() == 0 && p.u64() == r.at && p.ok:
		r.rest, r.at, r.crc = p.b, r.at+uint64(len(p.b)), crc32.Update(r.crc, castagnoli, p.b)
		r.f.progress.add(len(p.b))
		return false, nil
	case f.kind != frameEnd:
		return false, errFrame
	case p.u32() != 0 || p.u32() != r.crc || !p.ok:
		return false, fmt.Errorf("%w: slots", errChecksum)
	case r.atEnd != nil:
		err = r.atEnd()
	}
	return true, err
}
