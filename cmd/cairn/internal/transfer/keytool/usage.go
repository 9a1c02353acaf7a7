package keytool

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// MaxDepth is the largest UsageOptions.Depth.
const MaxDepth = 16

const (
	maxExamples = 5
	maxLargest  = 5
)

// UsageOptions configures Usage.
type UsageOptions struct {
	Selection
	// Prefix is the root of the tree. Other keys are ignored.
	Prefix string
	// Separator ends each level of a name. The default is ":".
	Separator string
	// Depth is the number of levels below Prefix. The default is 3.
	Depth int
	// Top limits the children that are listed for a prefix. The default is 10.
	Top int
	// Exact examines every key. Small data sets and prefixes are examined completely in any case.
	Exact bool
	// Deletable counts the keys that the user may delete, instead of those that the user may read.
	Deletable bool
}

// Usage is the size of a database by prefix.
type Usage struct {
	DB int `json:"db"`
	// Exact is false if the numbers are estimated from a sample.
	Exact bool `json:"exact"`
	// Examined is the number of keys that were read, and TotalKeys the number in the database.
	Examined  int64   `json:"examined"`
	TotalKeys int64   `json:"total_keys"`
	Root      *Prefix `json:"root"`
	// Largest lists the largest of the examined keys that have at least 16 KiB.
	Largest  []Key    `json:"largest,omitempty"`
	Examples []string `json:"examples,omitempty"`
	// Denied is the number of examined keys that were omitted for lack of permission.
	Denied int64 `json:"denied"`
	// Unattributed is the number of bytes in large keys that the sample did not find in time. They
	// could belong to any prefix, so every BytesMargin includes them.
	Unattributed int64 `json:"unattributed_bytes"`
}

// Prefix is the total of the keys that start with a prefix, including those in none of its children.
type Prefix struct {
	Prefix string `json:"prefix"`
	// Pattern is the glob pattern for the prefix. It is empty if Merged is set.
	Pattern string `json:"pattern,omitempty"`
	// Merged is set if Prefix contains a * that stands for all siblings that are not listed.
	Merged          bool  `json:"merged,omitempty"`
	Keys            int64 `json:"keys"`
	Bytes           int64 `json:"bytes"`
	KeysWithoutTTL  int64 `json:"keys_without_ttl"`
	BytesWithoutTTL int64 `json:"bytes_without_ttl"`
	// The margins are half the width of a 95% confidence interval. After an exact scan, they are 0
	// unless there were too many prefixes to track all of them from the start.
	KeysMargin  int64 `json:"keys_margin"`
	BytesMargin int64 `json:"bytes_margin"`
	// Children is sorted by bytes, descending.
	Children []*Prefix `json:"children,omitempty"`
}

// group is the total of the keys with one prefix, which is relative to UsageOptions.Prefix.
type group struct {
	prefix                                                string
	keys, bytes, squares, persistentKeys, persistentBytes float64
}

func groupOf(k Key, prefix string) group {
	size := float64(k.Bytes)
	g := group{prefix: prefix, keys: 1, bytes: size, squares: size * size}
	if k.ExpireAt == 0 {
		g.persistentKeys, g.persistentBytes = 1, size
	}
	return g
}

func parseGroup(v wire.Value) group {
	if len(v.Elems) < 6 {
		return group{}
	}
	n := func(i int) float64 { return float64(v.Elems[i].Int()) }
	return group{v.Elems[0].Text, n(1), n(2), n(3), n(4), n(5)}
}

// survey is the state of Usage.
type survey struct {
	walker *walker
	// mustFinish is set if addExact may examine any number of keys.
	mustFinish bool

	mu     sync.Mutex
	result Usage
	tree   *tree
}

// Usage sums the keys of a database by prefix.
func (c *Client) Usage(ctx context.Context, o UsageOptions) (*Usage, error) {
	o.Separator, o.Depth, o.Top = cmp.Or(o.Separator, ":"), cmp.Or(o.Depth, 3), cmp.Or(o.Top, 10)
	n, err := c.keyspaceStats(ctx, o.DB)
	if err != nil {
		return nil, err
	}
	slots := slotsOf(o.Match, Escape(o.Prefix)+"*")
	size := n.within(slots)
	exact := o.Exact || c.isSmall(size)
	if o.Prefix != "" || glob.LiteralPrefix(o.Match) != "" {
		s := c.newSurvey(o, n, "SKIP")
		s.mustFinish, s.walker.total = exact, size.keys
		// A node of 1.0.0-rc.1 lacks the option.
		if err := s.walker.walk(ctx, slots, s.addExact); !errors.Is(err, errTooManyKeys) && !errors.Is(err, wire.ReplyError(resp.ErrSyntax)) {
			return s.finish(o, true, err)
		}
	}
	s := c.newSurvey(o, n)
	if !exact {
		return s.finish(o, false, s.sample(ctx, planSample(n.slots, slots)))
	}
	s.mustFinish, s.walker.total = true, size.keys
	return s.finish(o, true, s.walker.walk(ctx, slots, s.addExact))
}

func (c *Client) newSurvey(o UsageOptions, n keyspaceStats, options ...string) *survey {
	options = append(options, "PREFIX", o.Prefix, "SEPARATOR", o.Separator, "DEPTH", strconv.Itoa(o.Depth))
	if o.Deletable {
		options = append(options, "DELETABLE")
	}
	return &survey{
		walker: c.newWalker(o.Selection, "USAGE", options...), tree: newTree(o.Separator), result: Usage{DB: o.DB, TotalKeys: n.keys},
	}
}

// finish returns the result, unless err is set.
func (s *survey) finish(o UsageOptions, exact bool, err error) (*Usage, error) {
	if err != nil {
		return nil, err
	}
	s.result.Exact, s.result.Examined = exact, s.walker.examined
	s.result.Root = s.tree.report(o.Prefix, o.Top)
	return &s.result, nil
}

// isSmall reports whether scanning data of this size takes about as long as sampling it.
func (c *Client) isSmall(size slotSize) bool {
	return size.keys <= c.exactKeys/20 || size.keys <= c.exactKeys && size.bytes <= 512<<20
}

// exactWeight is the weight of a key that stands only for itself.
var exactWeight = weight{keys: 1, bytes: 1, expansion: 1, replicate: certain}

// maxExamined is the number of examined keys beyond which a sample is faster than an exact scan.
const maxExamined = 100_000

var errTooManyKeys = errors.New("too many keys for an exact scan")

func (s *survey) addExample(k Key) {
	if u := &s.result; len(u.Examples) < maxExamples {
		u.Examples = append(u.Examples, k.Name)
	}
}

func (s *survey) addExact(_ context.Context, _ span, replies []reply) error {
	for _, r := range replies {
		small, large := s.parse(r)
		s.mu.Lock()
		for _, g := range append(small, large...) {
			s.tree.add(g, exactWeight)
		}
		s.mu.Unlock()
	}
	s.walker.mu.Lock()
	defer s.walker.mu.Unlock()
	if s.walker.examined > maxExamined && !s.mustFinish {
		return errTooManyKeys
	}
	return nil
}

// parse returns the groups of small keys in a reply, and one group for each large key. It keeps
// the examples and the largest keys.
func (s *survey) parse(r reply) (small, large []group) {
	for _, v := range r.Field("groups").Elems {
		small = append(small, parseGroup(v))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &s.result
	u.Denied += r.Field("denied").Int()
	for _, k := range parseKeys(r.Field("large")) {
		large = append(large, groupOf(k, k.Payload))
		k.Payload = ""
		u.Largest = append(u.Largest, k)
	}
	slices.SortFunc(u.Largest, func(a, b Key) int { return cmp.Compare(b.Bytes, a.Bytes) })
	u.Largest = u.Largest[:min(len(u.Largest), maxLargest)]
	for _, k := range parseKeys(r.Field("examples")) {
		s.addExample(k)
	}
	return small, large
}
