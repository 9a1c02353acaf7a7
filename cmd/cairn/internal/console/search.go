package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// indexesShown limits the list, because each FT.INFO asks every shard.
	indexesShown = 100
	hitsPerPage  = 20
)

// searchIndex summarizes FT.INFO.
type searchIndex struct {
	Name      []byte   `json:"name"`
	Label     string   `json:"label"`
	On        string   `json:"on"`
	Prefixes  []string `json:"prefixes"`
	Fields    []string `json:"fields"`
	Documents int64    `json:"documents"`
	Failures  int64    `json:"failures"`
	Indexing  bool     `json:"indexing"`
	Error     string   `json:"error,omitempty"`
}

type searchIndexes struct {
	Indexes []searchIndex `json:"indexes"`
	Total   int           `json:"total"`
}

// withSearch calls fn with a connection to one node, which answers for all shards.
func (c *Console) withSearch(ctx context.Context, s *session, db int, fn func(*wire.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return c.withConn(ctx, s.account, c.defaultNode(s), func(conn *wire.Conn) error {
		conn.Timeout = commandTimeout
		if err := selectDB(conn, db); err != nil {
			return err
		}
		return fn(conn)
	})
}

// indexes lists the search indexes of a database.
func (c *Console) indexes(s *session, r *http.Request) (any, error) {
	var from struct{ DB int }
	if err := read(r, &from); err != nil {
		return nil, err
	}
	all := searchIndexes{Indexes: []searchIndex{}}
	err := c.withSearch(r.Context(), s, from.DB, func(conn *wire.Conn) error {
		list, err := do(conn, "FT._LIST")
		if err != nil {
			return err
		}
		names := list.Strings()
		slices.Sort(names)
		all.Total = len(names)
		for _, name := range names[:min(len(names), indexesShown)] {
			info, err := conn.Do("FT.INFO", name)
			if err != nil {
				return err
			}
			all.Indexes = append(all.Indexes, summarizeIndex(name, info))
		}
		return nil
	})
	return all, err
}

func summarizeIndex(name string, info wire.Value) searchIndex {
	x := searchIndex{Name: []byte(name), Label: human.Word(name), Prefixes: []string{}, Fields: []string{}}
	if info.IsError() {
		x.Error = info.Text
		return x
	}
	f := fieldsOf(info)
	definition := fieldsOf(f["index_definition"])
	x.On, x.Indexing = definition["key_type"].Text, f["indexing"].Int() != 0
	x.Documents, x.Failures = f["num_docs"].Int(), f["hash_indexing_failures"].Int()
	for _, prefix := range definition["prefixes"].Strings() {
		x.Prefixes = append(x.Prefixes, human.Word(prefix+"*"))
	}
	for _, attribute := range f["attributes"].Elems {
		a := fieldsOf(attribute)
		x.Fields = append(x.Fields, human.Word(a["attribute"].Text)+" "+strings.ToLower(a["type"].Text))
	}
	return x
}

type searchHit struct {
	Key    string    `json:"key"`
	Score  string    `json:"score"`
	Fields [][2]cell `json:"fields"`
}

// searchPage is one page of the results of a query.
type searchPage struct {
	Total int64       `json:"total"`
	Hits  []searchHit `json:"hits"`
	Next  int         `json:"next,omitempty"` // offset of the next page, if there is one
	Took  int64       `json:"took"`           // in µs, including the round trip
}

// search runs a query in dialect 2.
func (c *Console) search(s *session, r *http.Request) (any, error) {
	var q struct {
		Index      []byte
		Query      string
		DB, Offset int
	}
	if err := read(r, &q); err != nil {
		return nil, err
	}
	page := searchPage{Hits: []searchHit{}}
	err := c.withSearch(r.Context(), s, q.DB, func(conn *wire.Conn) error {
		began := time.Now()
		v, err := do(conn, "FT.SEARCH", string(q.Index), q.Query, "WITHSCORES",
			"LIMIT", strconv.Itoa(q.Offset), strconv.Itoa(hitsPerPage), "DIALECT", "2")
		if err != nil || len(v.Elems) == 0 {
			return err
		}
		page.Took, page.Total = time.Since(began).Microseconds(), v.Elems[0].Int()
		for rest := v.Elems[1:]; len(rest) >= 3; rest = rest[3:] {
			hit := searchHit{Key: human.Word(rest[0].Text), Score: rest[1].Text, Fields: [][2]cell{}}
			for f := rest[2].Elems; len(f) >= 2; f = f[2:] {
				hit.Fields = append(hit.Fields, [2]cell{cellOf(f[0].Text, maxCell), cellOf(f[1].Text, maxCell)})
			}
			page.Hits = append(page.Hits, hit)
		}
		if next := q.Offset + hitsPerPage; int64(next) < page.Total {
			page.Next = next
		}
		return nil
	})
	return page, err
}
