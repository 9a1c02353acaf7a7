package searchnet

import (
	"context"
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/server/internal/budget"
)

// While a query reads this shard, Limits.MaxBytes bounds its memory. Before the query releases the
// semaphore Service.running, it charges its result to the budget.Task of its context. If that
// fails, the result is dropped, and the query runs again once the memory is reserved.
//
// A coordinator's Task belongs to the client budget, and keeps its memory while it waits for other
// nodes. Requests from other nodes therefore use another budget, Service.outgoing, whose holders
// never wait for a coordinator's memory.

const (
	// maxDerivedResultBytes caps the result size limit that is derived from the client budget. Only
	// search-memory can raise the limit further.
	maxDerivedResultBytes = 64 << 20
	// resultShare limits one result to 1/resultShare of the client budget. A request may use three
	// times as much, which leaves enough for the reply and the growth of its buffer.
	resultShare = 4
	// unreservedShare lets each aggregation hold rows of up to 1/unreservedShare of Service.buffers
	// without a reservation; see aggregate.Env.UnreservedBytes.
	unreservedShare = 16
	// rowCopies is the number of copies of a row in a sort that spills.
	rowCopies = 8
	// nodeBytes is the memory for one node of a parsed query, which has at least nodeText bytes.
	nodeBytes, nodeText = 256, 2
	// frameCopies is the number of copies of a frame while it is decoded.
	frameCopies = 2
)

// MaxReplyBytes returns the size limit for all rows of one reply, which also applies to a single
// row.
func (s *Service) MaxReplyBytes() int {
	return int(min(s.o.ClientMemory.Limit()/resultShare, maxDerivedResultBytes))
}

// MaxCursorBytes returns the size at which a cursor ends a reply, which leaves memory for one row.
func (s *Service) MaxCursorBytes() int {
	return int(min(s.o.ClientMemory.Limit()/resultShare/2, maxDerivedResultBytes))
}

func (s *Service) maxQueryBytes() int64 { return max(s.o.Memory/queryShare, int64(s.MaxReplyBytes())) }

func (s *Service) limits() search.Limits {
	return search.Limits{
		MaxResults: s.o.Config.Search().MaxSearchResults,
		MaxBytes:   s.maxQueryBytes(), CacheBytes: s.o.Memory / cacheShare,
	}
}

// ReserveParsed waits for the memory that parsing a query needs.
func (s *Service) ReserveParsed(ctx context.Context, text string) error {
	return budget.TaskOf(ctx).Charge(min(nodeBytes*min(len(text)/nodeText, query.MaxNodes), s.MaxReplyBytes()))
}

// newOutgoing returns the account for a response to another node.
func (s *Service) newOutgoing() *budget.Task {
	s.outgoing.SetLimit(s.maxQueryBytes() * 3 / 2) // so that the largest result fits into the lane
	return budget.NewTask(s.outgoing)
}

// hasResult reports whether the response to an op can be large, and the op can be repeated.
func (o op) hasResult() bool {
	return o == opSearch || o == opExtendedSearch || o == opTagValues || o == opAggregate || o == opSeries || o == opSpelling
}

// bytes estimates the memory of a response's result.
func (r *response) bytes() (n int) {
	const stringHeader = 16
	if r.Result != nil {
		n = r.Result.Bytes()
	}
	if r.Spelling != nil {
		n += r.Spelling.Bytes()
	}
	for _, v := range r.Values {
		n += stringHeader + len(v)
	}
	for _, name := range r.Counted {
		n += stringHeader + len(name)
	}
	for i := range r.Series {
		n += int(r.Series[i].Bytes())
	}
	for _, row := range r.Rows {
		n += row.Bytes()
	}
	return n
}

// charge counts a result against its request's memory budget.
func (r *response) charge(ctx context.Context) error {
	return budget.TaskOf(ctx).ChargeOrRepeat(r.bytes())
}

// receiveResult is like receive, for a response that is charged to the request. It never waits for
// memory, because the other node keeps its own memory until the frame is sent.
func (l *link) receiveResult(ctx context.Context, res *response) error {
	size, err := l.receiveHeader()
	if err != nil {
		return err
	}
	task := budget.TaskOf(ctx)
	if err = task.ChargeOrRepeat(frameCopies * size); err != nil {
		return err
	}
	err = l.receiveBody(size, res)
	task.Refund(frameCopies * size)
	if err != nil {
		return err
	}
	return res.charge(ctx)
}

// repeatable is like step, but for work that can run again. If other queries hold the memory that
// the work needs, it waits for them and then runs the work alone.
func (j *shardJob) repeatable(ctx context.Context, reads bool, work func() (engine.Offset, error)) error {
	err := j.step(ctx, reads, work)
	if j.t != nil || !errors.Is(err, plan.ErrContended) {
		return err
	}
	j.runExclusive = true
	defer func() { j.runExclusive = false }()
	return j.step(ctx, reads, work)
}

// exclusive runs work while no other query is running.
func (s *Service) exclusive(ctx context.Context, work func() (engine.Offset, error)) (engine.Offset, error) {
	select {
	case s.draining <- struct{}{}:
		defer func() { <-s.draining }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	acquired := 0
	defer func() {
		for range acquired {
			<-s.running
		}
	}()
	for ; acquired < cap(s.running); acquired++ {
		select {
		case s.running <- struct{}{}:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return work()
}
