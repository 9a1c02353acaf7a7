package proxy

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	maxCachedScript  = 1 << 20 // the nodes' limit
	maxScriptCache   = 4 << 20
	maxLoadedScripts = 64
)

// scriptCache holds recently seen scripts. Libraries send EVAL once and then EVALSHA, also in
// pipelines and transactions, where they cannot recover from NOSCRIPT. But the next request may go
// to another shard, or to a new primary.
type scriptCache struct {
	mu     sync.RWMutex
	bySHA  map[[sha1.Size]byte]*script
	bytes  int
	lastID uint32
}

type script struct {
	id        uint32 // differs after SCRIPT FLUSH
	body      []byte
	publishes bool // it may call PUBLISH
	// definitions counts the requests that have sent the body, less those that were rejected.
	definitions atomic.Int64
}

// literalCall matches a call of a command whose name is a constant.
var literalCall = regexp.MustCompile(`\.p?call\s*\(\s*["'][\w.]+["']\s*[,)]`)

// mayPublish reports whether a script names PUBLISH, or may compute the name of a command.
func mayPublish(body []byte) bool {
	return bytes.Contains(bytes.ToLower(body), []byte("publish")) ||
		bytes.Count(body, []byte("call")) > len(literalCall.FindAllIndex(body, -1))
}

// add records a request that defines a script. It returns nil if that is too large.
func (c *scriptCache) add(body []byte) (sc *script, isNew bool) {
	if sc, isNew = c.insert(body); sc != nil {
		sc.definitions.Add(1)
	}
	return sc, isNew
}

// retract undoes add for a request that no node has accepted. sc may be nil.
func (c *scriptCache) retract(sc *script) {
	if sc == nil || sc.definitions.Add(-1) > 0 {
		return
	}
	sum := sha1.Sum(sc.body)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySHA[sum] == sc {
		c.bytes -= len(sc.body) + opBytes
		delete(c.bySHA, sum)
	}
}

// insert evicts random scripts if the cache is full.
func (c *scriptCache) insert(body []byte) (_ *script, isNew bool) {
	sum := sha1.Sum(body)
	if sc := c.get(sum); sc != nil || len(body) > maxCachedScript {
		return sc, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySHA == nil {
		c.bySHA = map[[sha1.Size]byte]*script{}
	} else if sc := c.bySHA[sum]; sc != nil {
		return sc, false
	}
	c.bytes += len(body) + opBytes
	for other, sc := range c.bySHA {
		if c.bytes <= maxScriptCache {
			break
		}
		c.bytes -= len(sc.body) + opBytes
		delete(c.bySHA, other)
	}
	c.lastID++
	c.bySHA[sum] = &script{id: c.lastID, body: bytes.Clone(body), publishes: mayPublish(body)}
	return c.bySHA[sum], true
}

func (c *scriptCache) get(sum [sha1.Size]byte) *script {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bySHA[sum]
}

// find returns the script with a hexadecimal SHA-1, or nil.
func (c *scriptCache) find(sha []byte) *script {
	var sum [sha1.Size]byte
	if len(sha) != 2*len(sum) {
		return nil
	}
	if _, err := hex.Decode(sum[:], sha); err != nil {
		return nil
	}
	return c.get(sum)
}

// observe does to the cache what a request does to a node's. For EVAL, it returns the script and
// whether it had to add it.
func (c *scriptCache) observe(r *route, args [][]byte) (_ *script, isNew bool) {
	switch r.Name {
	case "eval", "eval_ro":
		if _, err := r.KeysOf(nil, args); err == nil {
			return c.add(args[1])
		}
	case "script|load":
		c.add(args[2])
	case "script|flush":
		c.mu.Lock()
		defer c.mu.Unlock()
		c.bySHA, c.bytes = nil, 0
	}
	return nil, false
}

// neededBy returns the script that a request names, or nil.
func (c *scriptCache) neededBy(r *route, args [][]byte) *script {
	if r.Name == "evalsha" || r.Name == "evalsha_ro" {
		return c.find(args[1])
	}
	return nil
}

// loadAll loads those of the scripts with the given SHA-1s that are known.
func (c *scriptCache) loadAll(l *link, shas [][]byte) {
	for _, sha := range shas {
		l.load(c.find(sha))
	}
}

// load sends a script on an idle link, once. If the user may not load it, NOSCRIPT may follow.
func (l *link) load(sc *script) {
	if sc == nil || slices.Contains(l.scripts, sc.id) {
		return
	}
	if len(l.scripts) == maxLoadedScripts {
		l.scripts = slices.Delete(l.scripts, 0, 1)
	}
	l.send(append(words("SCRIPT", "LOAD"), sc.body))
	if text, err := l.status(); err != nil {
		l.abort()
		l.farewell = true // later requests cannot reach the node
	} else if text == "" || errorCode(text) == "NOPERM" {
		l.scripts = append(l.scripts, sc.id)
	}
}
