package node

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// Events queues keyspace notifications between the store's commits and subscribers. Events are held
// until their writes can no longer be undone, and are published in log order, so a key's events
// arrive in the order in which they happened, whichever connections wrote it. A driver calls
// Release before it sends replies, which publishes the events of the commands being answered.
type Events struct {
	// MaxBytes limits the size of the queue, which grows while replicas do not acknowledge.
	MaxBytes atomic.Int64

	node    *Node
	waiting atomic.Bool // events may be queued or being published

	mu                sync.Mutex
	store             *engine.Store // the store that the offsets refer to
	queue             []eventBatch
	bytes             int           // size of queue
	lost              int           // events dropped because the queue was full
	end               engine.Offset // log offset of the last dropped events
	backgroundEnd     engine.Offset // end offset of background events not yet being published, or 0
	backgroundRunning bool          // publishBackground is running

	publishMu  sync.Mutex   // held while publishing; acquired before mu
	spare      []eventBatch // the last published batch, kept for reuse
	byKey      bool         // flag K; byName is flag E
	byName     bool
	subkeys    subkeyChannels
	subscribed bool   // there may be subscribers
	channel    []byte // scratch
	shardOnly  bool   // cluster-keyspace-events is off
}

// eventBatch holds the events of one commit, which depend on the log up to end.
type eventBatch struct {
	end engine.Offset
	*engine.Events
}

// defaultMaxEventBytes is the default for Events.MaxBytes.
const defaultMaxEventBytes = 64 << 20

// watchConfig applies notify-keyspace-events, now and whenever it changes.
func (e *Events) watchConfig() {
	e.configure()
	e.node.Config.OnChange([]string{"notify-keyspace-events"}, func() error {
		e.configure()
		return nil
	})
}

// configure makes the store record the enabled event classes, and invalidations while any client
// uses tracking.
func (e *Events) configure() {
	text := e.node.Config.NotifyKeyspaceEvents()
	e.publishMu.Lock()
	defer e.publishMu.Unlock()
	e.byKey, e.byName = strings.Contains(text, "K"), strings.Contains(text, "E")
	classes := engine.EventClass(0)
	if e.byKey || e.byName {
		classes = engine.ParseEvents(text)
	}
	if e.subkeys = parseSubkeyChannels(text); e.subkeys != (subkeyChannels{}) {
		classes |= engine.EventSubkeys
	}
	if e.node.Tracking.Any() {
		classes |= engine.InvalidationEvents
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.store.SetEventClasses(classes)
}

// adopt switches to a new store. The outcome of writes pending on the previous store is unknown, so
// their events are dropped and all client-side caches are invalidated.
func (e *Events) adopt(store *engine.Store) {
	store.OnEvents(e.add)
	store.SetTrackingFilter(e.node.Tracking.IsTracked)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.store = store
	e.clear()
	e.node.Tracking.Flush()
}

func (e *Events) clear() {
	clear(e.queue)
	e.queue, e.bytes, e.lost = e.queue[:0], 0, 0
	e.waiting.Store(false)
}

// add queues the events of a commit. background is set for the store's background commits. No reply
// follows such a commit, so a goroutine publishes its events.
func (e *Events) add(end engine.Offset, events *engine.Events, background bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if background && e.node.ctx.Err() == nil {
		if e.backgroundEnd = end; !e.backgroundRunning {
			e.backgroundRunning = true
			e.node.Go(e.publishBackground)
		}
	}
	if int64(e.bytes+events.Size()) > e.MaxBytes.Load() {
		e.lost += events.Len()
		e.end = end
		e.waiting.Store(true)
		events.Release()
		return
	}
	e.bytes += events.Size()
	e.queue = append(e.queue, eventBatch{end, events})
	e.waiting.Store(true)
}

// eventBatchDelay is how long background events are batched, so that a burst of expirations costs
// few log writes.
const eventBatchDelay = 5 * time.Millisecond

// publishBackground publishes the events of the store's background commits until none are left.
func (e *Events) publishBackground() {
	for {
		_ = wake.Sleep(e.node.ctx, eventBatchDelay)
		e.mu.Lock()
		store, end := e.store, e.backgroundEnd
		e.backgroundEnd = 0
		e.backgroundRunning = end != 0
		e.mu.Unlock()
		if end == 0 {
			return
		}
		if e.node.waitFinal(e.node.ctx, store, end) {
			e.Release()
		}
	}
}

// Waiting reports whether there are unpublished events.
func (e *Events) Waiting() bool { return e.waiting.Load() }

// Release publishes the events whose writes can no longer be undone: those that satisfy appendfsync
// and replication-acks, provided that the node may still reply for its slots.
func (e *Events) Release() {
	if !e.waiting.Load() {
		return
	}
	e.publishMu.Lock()
	defer e.publishMu.Unlock()
	n := e.node
	e.subscribed = n.Hub.Mailboxes() > 0 || n.Relay != nil && n.Relay.HasSubscribers() || n.Relay == nil && n.Replication.HasSubscribers()
	e.shardOnly = !n.Config.ClusterKeyspaceEvents()
	final, lost := e.takeFinal()
	for _, batch := range final {
		batch.Each(e.emit)
		batch.Events.Release()
	}
	clear(e.spare)
	n.Tracking.Broadcast()
	if lost > 0 {
		n.Logger.Warn("keyspace notifications dropped: too many were waiting for the log or for replicas", "events", lost)
		n.Tracking.Flush()
	}
	// If waiting were cleared earlier, a concurrent caller's reply could precede its events.
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waiting.Store(len(e.queue) > 0 || e.lost > 0)
}

// takeFinal dequeues the events that may be published. lost is the number of dropped events that
// could have been published by now.
func (e *Events) takeFinal() (batch []eventBatch, lost int) {
	n := e.node
	e.mu.Lock()
	defer e.mu.Unlock()
	if n.Cluster != nil && n.View().Self().Primary == "" && !n.Cluster.MayReply() {
		return nil, 0
	}
	stable, acks, ready := e.store.Stable(), n.Replication.needsAcks(e.store), 0
	final := func(end engine.Offset) bool { return end <= stable && (!acks || n.Replication.Acked(end)) }
	for ready < len(e.queue) && final(e.queue[ready].end) {
		e.bytes -= e.queue[ready].Size()
		ready++
	}
	if e.lost > 0 && final(e.end) {
		lost, e.lost = e.lost, 0
	}
	if ready < len(e.queue) {
		batch, e.queue = e.queue[:ready:ready], e.queue[ready:]
		return batch, lost
	}
	batch = e.queue
	e.queue, e.spare = e.spare[:0], batch
	return batch, lost
}

// emit publishes an event on its keyspace and keyevent channels. Invalidation events go to tracking
// clients instead.
func (e *Events) emit(class engine.EventClass, name string, db int, key []byte) {
	if class != engine.EventSubkeys && keys.IsStaging(key) {
		return // clients learn of the value when it replaces their key
	}
	if class&engine.InvalidationEvents != 0 {
		e.invalidate(class, name, key)
		return
	}
	if !e.subscribed {
		return
	}
	if class == engine.EventSubkeys {
		e.subkeys.publish(name, db, key, e.publish)
		return
	}
	c := strconv.AppendInt(append(e.channel[:0], "__keyspace@"...), int64(db), 10)
	c = append(append(append(c, "__:"...), key...), name...)
	e.channel = c
	if e.byKey {
		e.publish(c[:len(c)-len(name)], c[len(c)-len(name):])
	}
	if e.byName {
		copy(c, "__keyevent@")
		c = append(c[:len(c)-len(name)-len(key)], name...)
		e.publish(c, key)
	}
}

func (e *Events) publish(channel, payload []byte) {
	e.node.Hub.PublishEvent(channel, payload, e.shardOnly)
}
