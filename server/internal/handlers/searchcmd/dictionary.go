package searchcmd

import (
	"context"
	"slices"

	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/server/command"
)

// changeDictionary implements FT.DICTADD and FT.DICTDEL.
func changeDictionary(add bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		a := &arguments{all: c.Args[1:]}
		name, terms := a.name(), a.rest()
		if add && slices.ContainsFunc(terms, func(term string) bool { return len(term) > text.MaxWordBytes }) {
			a.fail("ERR the term is longer than %d bytes", text.MaxWordBytes)
		}
		if a.failed(c) {
			return
		}
		run(c, errUnknownIndex, func(ctx context.Context, k *call) error {
			count, err := k.service.ChangeDictionary(ctx, k.caller, name, terms, add)
			if err == nil {
				k.out.Int(int64(count))
			}
			return err
		})
	}
}

func dumpDictionary(c *command.Ctx) {
	name := string(c.Args[1])
	run(c, errUnknownIndex, func(_ context.Context, k *call) error {
		terms, err := k.service.Dictionary(k.caller, name)
		if err == nil {
			k.writeSet(terms)
		}
		return err
	})
}
