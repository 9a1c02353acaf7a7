package search

// The size of a document is known only after it has been read, which is too late to charge it to
// the query. Queries therefore read and analyze keys within a small share of the document limits.
// A query that needs more waits until no other query on the shard is handling a large document.

// smallShare divides index.Options.DocumentMemory into the limit for a small document.
const smallShare = 64

func (x *run) smallBytes() int {
	_, memory := x.shard.indexes.DocumentLimits()
	return memory / smallShare
}

// mayReadLarge reports whether the full document limits apply. A transaction never waits for its
// turn, because the query whose turn it is may be waiting for the transaction's lock.
func (x *run) mayReadLarge() bool { return x.hasTurn || !x.ownTxn }

// awaitTurn waits until the query may handle large documents. It must hold no lock of the store.
func (x *run) awaitTurn() error {
	select {
	case x.shard.largeTurn <- struct{}{}:
		x.hasTurn = true
		return nil
	case <-x.ctx.Done():
		return x.ctx.Err()
	}
}

// endTurn must be called at the end of each call of a query, so that an idle cursor does not block
// other queries.
func (x *run) endTurn() {
	if x.hasTurn {
		x.hasTurn = false
		<-x.shard.largeTurn
	}
}
