package keytool

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// PageOptions configures ReadPage.
type PageOptions struct {
	DB int
	// Match is a glob pattern and Type a name that TYPE returns. If empty, they select all keys.
	Match, Type string
	// From is 0, or Page.Next of the previous page.
	From uint64
	// A page ends after the step in which it reaches MinKeys, or after MaxTime.
	MinKeys int
	MaxTime time.Duration
	// Wait is how long an unavailable slot is retried.
	Wait time.Duration
}

// Page is a part of a listing of keys.
type Page struct {
	Keys     []Key
	Examined int64
	// Denied is the number of matching keys that the user may not read.
	Denied int64
	// Next is the cursor of the next page, or 0 at the end.
	Next uint64
}

// ReadPage lists the next matching keys, in slot order. A cursor names no node, so the pages of a
// listing have each key that exists throughout exactly once, even if its slot fails over or moves
// between them.
func ReadPage(ctx context.Context, e wire.Endpoint, o PageOptions) (Page, error) {
	if o.From >= keys.CursorEnd {
		return Page{}, fmt.Errorf("invalid cursor %d", o.From)
	}
	c := newClient(e)
	defer c.Close()
	c.Wait = o.Wait
	// Without the permission to list the shards, each step starts at e and follows its redirection.
	c.topology.Shards = []wire.Shard{{Primary: e.Addr, Ranges: [][2]int{{0, keys.Slots - 1}}}}
	if err := c.refresh(ctx); err != nil && !wire.IsReply(err, "NOPERM") {
		return Page{}, err
	}
	var page Page
	w, rest := c.newWalker(Selection{DB: o.DB, Match: o.Match}, "SCAN"), span{o.From, keys.CursorEnd}
	deadline := time.Now().Add(o.MaxTime)
	for count := int64(o.MinKeys); ; count = min(2*count, stepKeys) { // few keys match, so examine more
		replies, covered, err := w.step(ctx, rest, count)
		if err != nil {
			return Page{}, err
		}
		page.add(replies, o.Type)
		rest.from = covered.to
		if rest.from == rest.to || len(page.Keys) >= o.MinKeys || time.Now().After(deadline) {
			page.Examined, page.Next = w.examined, rest.from%keys.CursorEnd
			return page, nil
		}
	}
}

func (p *Page) add(replies []reply, kind string) {
	found, denied := batches(replies)
	p.Denied += denied
	for _, b := range found {
		for _, key := range b.Keys {
			if kind == "" || key.Type == kind {
				p.Keys = append(p.Keys, key)
			}
		}
	}
}
