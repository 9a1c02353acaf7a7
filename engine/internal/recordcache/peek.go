package recordcache

// Peek is like Get, but copies the value into buf, and does not count as a use. The value of an
// absent key is empty.
func (c *Cache) Peek(buf []byte, hash uint64, key []byte) (value []byte, ok bool) {
	sh := c.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	_, e := sh.find(hash, key)
	if e == nil || sh.stale(e) {
		return buf[:0], false
	}
	return append(buf[:0], e.value()...), true
}
