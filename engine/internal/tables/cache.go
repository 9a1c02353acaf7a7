package tables

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sys/cpu"
)

// Records are scattered by hash, but the sub-keys of an id are adjacent, and commands read several
// of them. Their blocks are therefore cached. Files are immutable, so no entry is ever stale.

// BlockID identifies a block. It has no pointer, which would retain the metadata of a deleted file.
type BlockID struct{ file, offset uint64 }

// Hash returns a hash of the block's position.
func (id BlockID) Hash() uint8 { return uint8((id.file<<32 + id.offset) * 0x9e3779b97f4a7c15 >> 56) }

// cachedBlock is a decoded block. Its references only decide when its buffer may be reused, so a
// reference that is never released costs an allocation and nothing else.
type cachedBlock struct {
	id   BlockID
	data []byte
	refs atomic.Int32

	// The shard's mutex guards the rest.
	hit  bool
	next *cachedBlock
}

const (
	cacheShards = 8
	// minCacheBytes leaves each shard room for the blocks of a few commands.
	minCacheBytes = cacheShards * 64 << 10
	// bufferStep is the granularity of the buffers' sizes.
	bufferStep = 2 << 10
)

// freeBlocks holds unreferenced blocks, by the number of bufferSteps.
var freeBlocks [17]sync.Pool

func newCachedBlock(id BlockID, size int) (b *cachedBlock) {
	steps := (size + bufferStep - 1) / bufferStep
	if steps < len(freeBlocks) {
		b, _ = freeBlocks[steps].Get().(*cachedBlock)
	}
	if b == nil {
		b = &cachedBlock{data: make([]byte, steps*bufferStep)}
	}
	b.id = id
	b.refs.Store(1)
	return b
}

// release drops a reference. b may be nil.
func (b *cachedBlock) release() {
	if b == nil || b.refs.Add(-1) > 0 {
		return
	}
	if steps := cap(b.data) / bufferStep; steps < len(freeBlocks) {
		freeBlocks[steps].Put(b)
	}
}

// blockCache evicts in FIFO order, but gives a second chance to a block that was read again.
type blockCache struct {
	shardBytes int
	shards     [cacheShards]cacheShard
	reserve    func() // called before each insertion
}

type cacheShard struct {
	mu         sync.Mutex
	blocks     map[BlockID]*cachedBlock
	head, tail *cachedBlock
	bytes      int
	_          cpu.CacheLinePad
}

func (c *blockCache) init(o *Options) {
	c.shardBytes = int(max(o.CacheBytes, minCacheBytes) / cacheShards)
	c.reserve = sync.OnceFunc(func() {
		if o.OnCacheUse != nil {
			o.OnCacheUse()
		}
	})
	for i := range c.shards {
		c.shards[i].blocks = map[BlockID]*cachedBlock{}
	}
}

// get returns a new reference to a block, or nil.
func (c *blockCache) get(id BlockID) *cachedBlock {
	sh := &c.shards[id.Hash()%cacheShards]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	b := sh.blocks[id]
	if b != nil {
		b.hit = true
		b.refs.Add(1)
	}
	return b
}

// add inserts a block. The caller keeps its reference.
func (c *blockCache) add(b *cachedBlock) {
	c.reserve()
	sh := &c.shards[b.id.Hash()%cacheShards]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if cap(b.data) > c.shardBytes || sh.blocks[b.id] != nil {
		return
	}
	for sh.bytes += cap(b.data); sh.bytes > c.shardBytes; {
		old := sh.head
		if sh.head, old.next = old.next, nil; old.hit {
			sh.push(old)
			continue
		}
		delete(sh.blocks, old.id)
		sh.bytes -= cap(old.data)
		old.release()
	}
	b.refs.Add(1)
	sh.blocks[b.id] = b
	sh.push(b)
}

func (sh *cacheShard) push(b *cachedBlock) {
	if b.hit = false; sh.head == nil {
		sh.head = b
	} else {
		sh.tail.next = b
	}
	sh.tail = b
}
