package config

import (
	"errors"
	"time"
)

var searchDirectives = []*Directive{
	memory("search-memory", "0", 0, maxLong, CairnOnly).checked(checkSearchMemory).
		doc(topicSearch, "The memory for indexing and queries. 0 means a sixteenth of `total-memory`"),
	number("search-max-backlog", "50", 1, maxInt, Hot|CairnOnly).
		doc(topicSearch, "Writes to indexed keys wait while the indexing backlog exceeds this many ms"),
	number("search-timeout", "5000", 0, maxInt, Hot).
		doc(topicSearch, "The default `TIMEOUT` of a query, in milliseconds. 0 means unlimited"),
	choice("search-on-timeout", "fail", "fail return", Hot).checked(checkOnTimeout).orElse("fail").
		doc(topicSearch, "The behavior of a query that times out. Only `fail` is supported"),
	boolean("search-partial-results", "no", Hot|CairnOnly).
		doc(topicSearch, "Let queries omit shards that are down and keys that cannot be indexed"),
	number("search-default-dialect", "1", 1, 4, Hot).
		doc(topicSearch, "The default `DIALECT` of a query"),
	number("search-max-search-results", "1000000", -1, maxLong, Hot).
		doc(topicSearch, "The maximum rank of a result of `FT.SEARCH`. 0 or -1 means unlimited"),
	number("search-max-aggregate-results", "2147483648", -1, maxLong, Hot).
		doc(topicSearch, "The maximum number of rows of `FT.AGGREGATE`. 0 or -1 means unlimited"),
	number("search-max-prefix-expansions", "200", 1, maxLong, Hot).
		doc(topicSearch, "The number of words that a prefix, wildcard or fuzzy term scores separately"),
	number("search-min-prefix", "1", 1, maxLong, Hot).
		doc(topicSearch, "A prefix, suffix or infix term with fewer bytes is an error"),
}

var (
	searchMemory        = intOf("search-memory")
	searchMaxBacklog    = intOf("search-max-backlog")
	searchTimeout       = intOf("search-timeout")
	searchPartial       = boolOf("search-partial-results")
	searchDialect       = intOf("search-default-dialect")
	searchMaxResults    = intOf("search-max-search-results")
	searchMaxRows       = intOf("search-max-aggregate-results")
	searchMaxExpansions = intOf("search-max-prefix-expansions")
	searchMinPrefix     = intOf("search-min-prefix")
)

// MinSearchMemory is the smallest memory budget of search, in bytes.
const MinSearchMemory = 8 << 20

func checkSearchMemory(v value) error {
	if v.num != 0 && v.num < MinSearchMemory {
		return errors.New("argument must be 0 or at least 8mb")
	}
	return nil
}

func checkOnTimeout(v value) error {
	if v.text != "fail" {
		return errors.New("only fail is supported: a query never returns a partial result after a timeout")
	}
	return nil
}

// SearchMemory returns the memory budget of search in bytes, or 0 to derive it from the node's
// memory.
func (c *Config) SearchMemory() int64 { return searchMemory.of(c) }

// SearchSettings holds the search-* directives that CONFIG SET can change.
type SearchSettings struct {
	Timeout        time.Duration // 0 for unlimited
	MaxBacklog     time.Duration
	PartialResults bool

	Dialect, MaxSearchResults, MaxAggregateResults, MaxExpansions, MinPrefix int
}

// Search returns the current settings of search.
func (c *Config) Search() SearchSettings {
	return SearchSettings{
		Timeout:             scaled(searchTimeout.of(c), time.Millisecond),
		MaxBacklog:          scaled(searchMaxBacklog.of(c), time.Millisecond),
		PartialResults:      searchPartial.of(c),
		Dialect:             int(searchDialect.of(c)),
		MaxSearchResults:    int(min(max(searchMaxResults.of(c), 0), maxInt)),
		MaxAggregateResults: int(min(max(searchMaxRows.of(c), 0), maxInt)),
		MaxExpansions:       int(min(searchMaxExpansions.of(c), maxInt)),
		MinPrefix:           int(min(searchMinPrefix.of(c), maxInt)),
	}
}
