package proxy

import (
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/cairndb/cairn/server/command"
)

// Sending a packet costs more than executing a small request, in the proxy and in the node.
// Sessions that are runnable at the same time, and have identical credentials and settings,
// therefore combine their small requests for a node in a batch. The first one leads: it yields the
// processor, so that others can join, and then sends the batch on its own link.
//
// Nothing waits for a timer or for an earlier batch. A batch's replies are buffered, so a slow
// client delays no other. Shares with writes have their own batches, so that the others do not wait
// for syncs. A read whose reply is too large runs again, unless a write would have overtaken it.

const (
	minBatchingClients = 8
	// warmUpWrites is how many small replies in a row a client must have received.
	warmUpWrites = 16
	maxShareOps  = 32
	// maxShareReplies limits the bytes that are buffered for the reads of a share.
	maxShareReplies = outputBuffer
	maxBatchBytes   = maxDirectSend - maxCopied
)

var errLargeReply = errors.New("a reply is too large for a batch")

// briefWrites lists common writes whose reply is a status or a number.
const briefWrites = `set setex psetex setnx mset incr incrby decr decrby unlink del expire pexpire expireat pexpireat
	hset hmset hsetnx hincrby hdel lpush rpush sadd srem zadd zincrby zrem`

func isBrief(cmd *command.Command) bool {
	const fastRead = command.ReadOnly | command.Fast
	return cmd.Flags&fastRead == fastRead && len(cmd.Keys) > 0 || slices.Contains(strings.Fields(briefWrites), cmd.Name)
}

// returnsOldValue reports whether a brief write is SET with the option GET.
func returnsOldValue(args [][]byte) bool {
	return len(args) > 3 && command.EqualFold(args[0], "set") &&
		slices.ContainsFunc(args[3:], func(arg []byte) bool { return command.EqualFold(arg, "get") })
}

// share is the part of a round that goes to one node.
type share struct {
	link    *link
	ops     []*op
	effects effect // of all ops

	// batch is nil if the session reads the replies from link. Otherwise, the ops and the following
	// fields belong to the batch until it signals done.
	batch    *batch
	leads    bool
	done     *sync.WaitGroup
	replies  []byte
	overflow account // for the replies beyond maxShareReplies
	current  int     // the index of the op whose reply is being read
	start    int     // of that reply in replies
	large    *spool  // holds that reply instead
}

type batchKey struct {
	tenant         tenant // has an IP address only for logins
	writes, logins bool
}

type batch struct {
	key    batchKey
	shares []*share
	bytes  int

	mu      sync.Mutex
	running *link // set while replies to writes are outstanding
}

// openBatches holds a node's batches that can still be joined.
type openBatches struct {
	mu  sync.Mutex
	all map[batchKey]*batch
}

func (o *openBatches) join(key batchKey, sh *share, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.all[key]
	if sh.leads = b == nil || b.bytes > maxBatchBytes; sh.leads {
		b = &batch{key: key, shares: make([]*share, 0, minBatchingClients)}
		o.all[key] = b
	}
	sh.batch, b.shares, b.bytes = b, append(b.shares, sh), b.bytes+bytes
}

func (o *openBatches) seal(b *batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all[b.key] == b {
		delete(o.all, b.key)
	}
}

// mayBatch excludes subscribers, whose links can be closed at any time, and sessions that would
// lose their watched keys in a recall.
func (s *session) mayBatch() bool {
	return !s.o.NoBatching && s.subscription == nil && s.watch == nil && !s.client.closed.Load() && s.client.smallWrites >= warmUpWrites &&
		s.stats.clients.Load() >= minBatchingClients
}

// offer adds a share to a batch if it qualifies.
func (s *session) offer(r *round, sh *share) {
	if len(sh.ops) > maxShareOps || !sh.link.loggedIn {
		return
	}
	bytes := 0
	for _, o := range sh.ops {
		if bytes += sizeOf(o.args); o.effect&brief == 0 || o.effect&once != 0 && returnsOldValue(o.args) {
			return
		}
	}
	if bytes <= maxCopied && s.scratch.add(maxShareReplies) {
		sh.done, sh.overflow.usage = &r.batched, &s.usage
		r.batched.Add(1)
		sh.link.node.batches.join(batchKey{tenant: tenant{settings: s.identity()}, writes: sh.effects&once != 0}, sh, bytes)
	}
}

// sendShares sends all shares of a round, and waits for those that travel in batches.
func (s *session) sendShares(r *round) {
	leads, batching := false, s.mayBatch()
	for i := range r.shares {
		sh := &r.shares[i]
		if sh.link.use(sh.ops[0].slot, sh.effects); batching {
			s.offer(r, sh)
		}
		leads = leads || sh.leads
	}
	if leads {
		runtime.Gosched()
	}
	for i := range r.shares {
		s.sendShare(r, &r.shares[i])
	}
	r.batched.Wait()
	for i := range r.shares {
		if sh := &r.shares[i]; sh.batch != nil {
			s.settleShare(sh)
		}
	}
}

func (s *session) sendShare(r *round, sh *share) {
	if sh.leads {
		if sh.link.node.batches.seal(sh.batch); len(sh.batch.shares) == 1 {
			sh.batch, sh.leads = nil, false
			r.batched.Done()
		}
	}
	if sh.batch == nil {
		for _, o := range sh.ops {
			r.requests = append(r.requests, o.args)
		}
		sh.link.send(r.requests...)
		clear(r.requests)
		r.requests = r.requests[:0]
	}
	if sh.effects&once != 0 {
		s.unanswered.add(sh.link, sh.batch)
	}
	if sh.leads && len(r.shares) == 1 {
		sh.batch.run()
	} else if sh.leads {
		go sh.batch.run() // its members must not wait for this round's other nodes
	}
}

// run gives each op of the batch a reply or an error.
func (b *batch) run() {
	leader, unread := b.shares[0], 0
	l := leader.link
	w := l.beginWrite()
	for _, sh := range b.shares {
		for _, o := range sh.ops {
			writeRequest(w, o.args)
		}
	}
	l.endWrite(w)
	b.setRunning(l)
	var err error
	for _, sh := range b.shares {
		for i, o := range sh.ops {
			if err != nil {
				o.err = err
				unread++
			} else if o.reply, o.err = sh.read(l, i); o.err != nil && (!b.key.writes || !errors.Is(o.err, errLargeReply)) {
				err = o.err
			}
		}
		if sh != leader {
			sh.done.Done()
		}
	}
	b.setRunning(nil)
	if errors.Is(err, errLargeReply) { // more large replies may follow, for which only the leader waits
		err = copyValues(io.Discard, l.in, unread)
	}
	if err != nil {
		l.abort()
		l.checked = 0
	}
	leader.done.Done()
}

func (b *batch) setRunning(l *link) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running = l
}

func (b *batch) recall(c *client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running != nil {
		b.running.recall(c)
	}
}

// read buffers the reply to op i.
func (sh *share) read(l *link, i int) (value, error) {
	sh.current, sh.start, sh.large = i, len(sh.replies), nil
	_, err := l.peekError()
	if err == nil {
		err = copyValues(sh, l.in, 1)
	}
	switch {
	case err != nil || sh.large == nil:
		return slices.Clip(sh.replies[sh.start:]), err
	case sh.large.overflow:
		return nil, errLargeReply
	}
	return sh.large.buf, nil
}

// Write buffers a part of a reply.
func (sh *share) Write(b []byte) (int, error) {
	if sh.large == nil {
		o := sh.ops[sh.current]
		if len(sh.replies)+len(b) <= maxShareReplies || o.effect&once != 0 {
			sh.replies = append(sh.replies, b...)
			return len(b), nil
		}
		overtaken := slices.ContainsFunc(sh.ops[sh.current:], func(later *op) bool { return later.slot == o.slot && later.effect&once != 0 })
		sh.large = &spool{account: &sh.overflow, overflow: !overtaken}
		_, _ = sh.large.Write(sh.replies[sh.start:])
		sh.replies = sh.replies[:sh.start]
	}
	return sh.large.Write(b)
}

func (sh *share) release() {
	if sh.overflow.held > 0 {
		sh.overflow.resize(0)
	}
}

func (s *session) settleShare(sh *share) {
	s.stats.batched.Add(int64(len(sh.ops)))
	for _, o := range sh.ops {
		text, err := "", o.err
		if o.err = nil; err != nil {
			o.reply, sh.link.checked = nil, 0
		} else if o.reply.isError() {
			text = string(o.reply.text())
		}
		s.settle(o, text, err)
	}
}
