package pubsub

// Count is the number of subscribers of a global channel or a pattern on one node.
type Count struct {
	Kind Kind
	Name string
	// Subscribers includes Proxied.
	Subscribers, Proxied int
}

type topicKey struct {
	kind Kind
	name string
}

// noteChange records that a topic's count has changed. The caller holds mu.
func (h *Hub) noteChange(kind Kind, t *topic) {
	if h.OnChange == nil || kind == Shard {
		return
	}
	if h.changed == nil {
		h.changed = make(map[topicKey]*topic)
		h.OnChange()
	}
	h.changed[topicKey{kind, t.name}] = t
}

// TakeChanges returns the counts that have changed since the last call.
func (h *Hub) TakeChanges() (counts []Count) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, t := range h.changed {
		counts = append(counts, t.count(key.kind))
	}
	h.changed = nil
	return counts
}

// Counts returns all counts other than 0.
func (h *Hub) Counts() (counts []Count) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, kind := range []Kind{Channel, Pattern} {
		for _, t := range h.topics[kind] {
			counts = append(counts, t.count(kind))
		}
	}
	return counts
}

func (t *topic) count(kind Kind) Count { return Count{kind, t.name, len(t.subscribers), t.proxied} }
