package searchcmd

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/searchnet"
)

// The document commands of RediSearch 1.x run like hash commands, in a transaction on their keys.
// They use only the definition of the index, and never wait for its contents or for another node.

// documentKey is the position of the first key, which follows the index.
const documentKey = 2

// documentSchema returns the definition of the index c.Args[1], or replies with an error.
func documentSchema(c *command.Ctx) (*schema.Schema, bool) {
	def, err := c.Node.Search.LookupLocally(searchnet.Caller{DB: c.DB, Permit: c.PrefixFilter()}, string(c.Args[1]))
	if errors.Is(err, index.ErrNoIndex) {
		err = errUnknownIndex
	}
	if err != nil {
		c.Out.Error(err.Error())
	}
	return def.Schema, err == nil
}

// hashSchema is like documentSchema, but rejects an index on JSON.
func hashSchema(c *command.Ctx) (*schema.Schema, bool) {
	s, ok := documentSchema(c)
	if ok && s.On != schema.OnHash {
		c.Out.Error("ERR " + strings.ToUpper(c.Cmd.Name) + " requires an index on hashes; use the JSON commands")
		return nil, false
	}
	return s, ok
}

// addRequest is a parsed FT.ADD.
type addRequest struct {
	replace, partial, noCreate bool
	condition                  *expr.Expr
	// pairs alternates fields and values. Those of FIELDS come last, so they override the options.
	pairs [][]byte
}

func parseAdd(s *schema.Schema, a *arguments) *addRequest {
	r := new(addRequest)
	scoreText := a.next("score")
	score, err := strconv.ParseFloat(string(scoreText), 64)
	if err != nil || math.IsNaN(score) {
		a.fail("Could not parse document score")
	} else if score < 0 || score > 1 {
		a.fail("Score must be between 0 and 1")
	}
	for a.err == nil && !a.accept("fields") {
		r.option(s, a)
	}
	fields := a.all[a.at:]
	switch {
	case len(fields)%2 != 0:
		a.fail("Fields must be specified in FIELD VALUE pairs")
	case s.ScoreField != "" && (score != s.Score || r.partial):
		r.set(s.ScoreField, scoreText)
	case score != s.Score && score != 1: // clients send 1 if the application gives no score
		a.fail("ERR a document score requires an index with SCORE_FIELD")
	}
	if r.pairs = append(r.pairs, fields...); len(r.pairs) == 0 {
		a.fail("ERR FIELDS requires at least one field")
	}
	return r
}

func (r *addRequest) set(field string, value []byte) { r.pairs = append(r.pairs, []byte(field), value) }

// option consumes one option. Like Redis 8, it does not know NOSAVE.
func (r *addRequest) option(s *schema.Schema, a *arguments) {
	switch {
	case !a.more():
		a.fail("No field list found")
	case a.accept("replace"):
		r.replace = true
	case a.accept("partial"):
		r.partial = true
	case a.accept("nocreate"):
		r.noCreate = true
	case a.accept("payload"):
		r.set(source.PayloadField(s), a.next("PAYLOAD"))
	case a.accept("language"):
		switch name := a.next("LANGUAGE"); {
		case text.FindLanguage(string(name)) == nil:
			a.fail("Unsupported language")
		case s.LanguageField != "":
			r.set(s.LanguageField, name)
		case !command.EqualFold(name, s.Language):
			a.fail("ERR a document language requires an index with LANGUAGE_FIELD")
		}
	case a.accept("if"):
		var err error
		if r.condition, err = expr.Parse(a.text("IF"), nil); err != nil {
			a.fail("%w", err)
		}
	default:
		a.fail("Unknown keyword `%s` provided", command.Excerpt(a.all[a.at]))
	}
}

func addDocument(c *command.Ctx) {
	s, ok := hashSchema(c)
	if !ok {
		return
	}
	a := &arguments{all: c.Args[documentKey+1:]}
	r := parseAdd(s, a)
	if a.failed(c) {
		return
	}
	h, exists, err := openDocument(c, documentKey)
	switch {
	case err != nil:
		c.Fail(err)
	case !exists && r.noCreate:
		c.Out.Error("Document does not exist")
	case exists && !r.replace:
		c.Out.Error("Document already exists")
	case !exists || r.condition == nil || r.checkCondition(c, s):
		c.ReplyOK(r.write(c, h, exists))
	}
}

// openDocument opens the hash c.Args[i]. A hash whose fields have all expired does not exist.
func openDocument(c *command.Ctx, i int) (h *types.Hash, exists bool, err error) {
	h = new(types.Hash)
	if err = h.Open(c.Txn, c.Key(i)); err != nil {
		return nil, false, err
	}
	fields, err := h.Live()
	return h, fields > 0, err
}

// checkCondition reports whether the stored document satisfies IF. If it does not, it replies.
func (r *addRequest) checkCondition(c *command.Ctx, s *schema.Schema) bool {
	sel := source.Selection{Typed: true}
	for _, name := range r.condition.Properties() {
		sel.Fields = append(sel.Fields, source.Projection{Identifier: name})
	}
	loader, err := source.NewLoader(s, sel)
	var row expr.Row
	if err == nil {
		row, err = loader.Load(c.Txn, c.Key(documentKey))
	}
	if err != nil {
		c.Fail(err)
		return false
	}
	satisfied, err := r.condition.Test(row.Get)
	if err != nil {
		c.Out.Error(err.Error())
	} else if !satisfied {
		c.Out.Simple("NOADD")
	}
	return satisfied && err == nil
}

// write has the effect and the events of HSET, after DEL if it replaces the entire document.
func (r *addRequest) write(c *command.Ctx, h *types.Hash, exists bool) error {
	k := c.Key(documentKey)
	if exists && !r.partial {
		if _, err := deleteKey(c); err != nil {
			return err
		}
		h = new(types.Hash)
		if err := h.Open(c.Txn, k); err != nil {
			return err
		}
	}
	h.Expect(len(r.pairs) / 2)
	if _, err := h.SetAll(r.pairs); err != nil {
		return err
	}
	c.Emit(engine.EventHash, "hset", documentKey)
	if c.Txn.WantsEvents(engine.EventSubkeys) {
		var fields [][]byte
		for pair := range slices.Chunk(r.pairs, 2) {
			fields = append(fields, pair[0])
		}
		c.Txn.NotifySubkeys("hset", k, fields)
	}
	return nil
}

func deleteKey(c *command.Ctx) (found bool, err error) {
	if found, err = c.Txn.Delete(c.Key(documentKey)); found && err == nil {
		c.Emit(engine.EventGeneric, "del", documentKey)
	}
	return found, err
}

// deleteDocument deletes the key with or without DD, as Redis has done since RediSearch 2.0.
func deleteDocument(c *command.Ctx) {
	if options := c.Args[documentKey+1:]; len(options) > 1 || len(options) == 1 && !command.EqualFold(options[0], "dd") {
		c.SyntaxError()
		return
	}
	if _, ok := documentSchema(c); !ok {
		return
	}
	if found, err := deleteKey(c); err != nil {
		c.Fail(err)
	} else {
		c.ReplyBool(found)
	}
}

// getDocuments implements FT.GET and FT.MGET.
func getDocuments(array bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		s, ok := hashSchema(c)
		if !ok {
			return
		}
		begin := len(c.Out.Buf)
		if array {
			c.Out.Array(len(c.Args) - documentKey)
		}
		for i := documentKey; i < len(c.Args); i++ {
			if err := writeDocument(c, s, i); err != nil {
				c.FailAt(begin, err)
				return
			}
		}
	}
}

// writeDocument writes the fields and values of the hash c.Args[i], or null if the definition does
// not select it. The reply is an array in both protocols.
func writeDocument(c *command.Ctx, s *schema.Schema, i int) error {
	selected, err := selects(c, s, i)
	if err != nil {
		return err
	}
	h, exists, err := openDocument(c, i)
	if err != nil && !errors.Is(err, types.ErrWrongType) {
		return err
	}
	if !exists || !selected {
		c.Out.Null()
		return nil
	}
	begin, items, options := len(c.Out.Buf), 0, optionFields(s)
	err = h.Each(func(field, value []byte) bool {
		if !slices.Contains(options, string(field)) {
			c.Out.Bulk(field)
			c.Out.Bulk(value)
			items += 2
		}
		return true
	})
	c.InsertHeader(begin, '*', items)
	return err
}

// selects reports whether the key c.Args[i] has a prefix of the index, and passes its FILTER.
func selects(c *command.Ctx, s *schema.Schema, i int) (bool, error) {
	if covered := s.Covers(c.Args[i]); !covered || s.Filter == "" {
		return covered, nil
	}
	raw, found, err := source.Extract(c.Txn, c.Key(i), s)
	return found && err == nil && s.Accepts(c.Args[i], raw), err
}

// optionFields returns the hash fields that hold the options of FT.ADD, and are not in the schema.
func optionFields(s *schema.Schema) []string {
	return slices.DeleteFunc([]string{s.ScoreField, s.LanguageField, source.PayloadField(s)}, func(name string) bool {
		return name == "" || slices.ContainsFunc(s.Fields, func(f schema.Field) bool { return f.Identifier == name })
	})
}
