package feedcmd

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/feed"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

const (
	defaultCount = 1000
	maxCount     = 10_000
	maxPatterns  = 256
	// maxBytes is the usual size of a full reply, unless that exceeds 1/memoryShare of the memory
	// that a client can have.
	maxBytes    = 4 << 20
	memoryShare = 32
)

type mode int

const (
	modeLog mode = iota
	modeBlock
	modeScan
	modeList
)

// request is a parsed CAIRN.CHANGES.
type request struct {
	feed.Request
	position *feed.Position // nil for "$"
	patterns []string

	mode     mode
	block    time.Duration
	from, to uint64 // of SCAN
	list     []byte
	index    int64
}

// parse parses a request. If it fails, it has replied.
func parse(c *command.Ctx) (*request, bool) {
	q := &request{Count: defaultCount, MaxBytes: int(min(maxBytes, max(c.Node.ClientMemory.Largest()/memoryShare, 64<<10)))}
	if text := string(c.Args[1]); text != "$" {
		p, err := wire.ParseFeedPosition(text)
		if err != nil {
			c.Out.Error(errorText(err))
			return nil, false
		}
		q.position = &p
	}
	for i := 2; i < len(c.Args); i++ {
		at := slices.IndexFunc(options, func(o option) bool { return c.ArgIs(i, o.name) })
		if at < 0 || i+options[at].args >= len(c.Args) || options[at].mode != modeLog && q.mode != modeLog {
			c.SyntaxError()
			return nil, false
		}
		o := &options[at]
		if !o.parse(q, c, i+1) {
			return nil, false
		}
		q.mode, i = max(q.mode, o.mode), i+o.args
	}
	q.compile(c.Node.Store.Databases())
	switch {
	case q.mode != modeLog && q.Count == 0:
		c.Out.Error("ERR COUNT 0 cannot be combined with BLOCK, SCAN or LIST")
	case q.mode == modeList && (len(q.Databases) != 1 || !q.Match(q.list)):
		c.Out.Error("ERR LIST needs one DB, and a name that MATCH selects")
	default:
		return q, true
	}
	return nil, false
}

// option describes an option. parse gets the index of its first argument, and replies if it fails.
type option struct {
	name  string
	args  int
	mode  mode
	parse func(q *request, c *command.Ctx, i int) bool
}

var options = []option{
	{"payloads", 0, modeLog, func(q *request, _ *command.Ctx, _ int) bool {
		q.Values = true
		return true
	}},
	{"match", 1, modeLog, func(q *request, c *command.Ctx, i int) bool {
		if q.patterns = append(q.patterns, string(c.Args[i])); len(q.patterns) > maxPatterns {
			c.Out.Error(fmt.Sprintf("ERR MATCH can be given at most %d times", maxPatterns))
		}
		return len(q.patterns) <= maxPatterns
	}},
	{"db", 1, modeLog, func(q *request, c *command.Ctx, i int) bool {
		db, ok := c.IntArgInRange(i, 0, int64(c.Node.Store.Databases())-1, resp.ErrDBRange)
		if !slices.Contains(q.Databases, int(db)) {
			q.Databases = append(q.Databases, int(db))
		}
		return ok
	}},
	{"count", 1, modeLog, func(q *request, c *command.Ctx, i int) bool {
		n, ok := c.IntArgAtLeast(i, 0, "ERR COUNT must not be negative")
		q.Count = int(min(n, maxCount))
		return ok
	}},
	{"block", 1, modeBlock, func(q *request, c *command.Ctx, i int) bool {
		ms, ok := c.IntArgAtLeast(i, 0, "ERR timeout is negative")
		if q.block = command.Milliseconds(ms); ms == 0 {
			q.block = math.MaxInt64
		}
		return ok
	}},
	{"scan", 2, modeScan, func(q *request, c *command.Ctx, i int) bool {
		from, ok := c.IntArgInRange(i, 0, int64(keys.CursorEnd)-1, resp.ErrCursor)
		if !ok {
			return false
		}
		to, ok := c.IntArgInRange(i+1, from+1, int64(keys.CursorEnd), resp.ErrCursor)
		q.from, q.to = uint64(from), uint64(to)
		return ok
	}},
	{"list", 2, modeList, func(q *request, c *command.Ctx, i int) (ok bool) {
		q.list = bytes.Clone(c.Args[i])
		q.index, ok = c.IntArg(i + 1)
		return ok
	}},
}

// compile completes the selection, whose default is every key of the node's databases.
func (q *request) compile(databases int) {
	if q.Databases == nil {
		for db := range databases {
			q.Databases = append(q.Databases, db)
		}
	}
	if q.patterns == nil {
		q.patterns = []string{"*"}
	}
	compiled := make([]glob.Pattern, len(q.patterns))
	q.Prefix = glob.LiteralPrefix(q.patterns[0])
	for i, pattern := range q.patterns {
		compiled[i] = glob.CompileKeys(pattern)
		for !strings.HasPrefix(compiled[i].LiteralPrefix(), q.Prefix) {
			q.Prefix = q.Prefix[:len(q.Prefix)-1]
		}
	}
	q.Match = func(name []byte) bool {
		for i := range compiled {
			if compiled[i].Match(name) {
				return true
			}
		}
		return false
	}
}

// authorize checks that the user may DUMP every key that the request can select. Filtering the keys
// instead would leave a gap that the consumer cannot see. If it fails, it has replied.
func (q *request) authorize(c *command.Ctx) bool {
	for db := range c.Node.Store.Databases() {
		refusal := c.CheckPatterns(db, "dump", q.patterns)
		if refusal != "" && slices.Contains(q.Databases, db) {
			c.Out.Error(refusal)
			return false
		}
		q.Restricted = q.Restricted || refusal != ""
	}
	return true
}
