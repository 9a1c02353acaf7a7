package keycmd

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/server/command"
)

// surveyDefinitions implements CAIRN.KEYS DEFINITIONS, with which an export learns what it needs
// besides keys and indexes. The reply is 1 if the node has function libraries, followed by
// [db, name] for each spelling dictionary. The name is null if the user may not read it.
func surveyDefinitions(c *command.Ctx) {
	entries, err := index.StoredEntries(c.Node.Store)
	if err != nil {
		c.Out.Error(command.ErrorText(err))
		return
	}
	entries = slices.DeleteFunc(entries, func(e index.Entry) bool {
		return e.Deleted || !strings.HasPrefix(e.Name, index.DictionaryPrefix)
	})
	c.Out.Array(1 + len(entries))
	if libraries := c.Node.Store.Libraries(); libraries != nil && len(*libraries) > 0 {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
	for _, e := range entries {
		c.Out.Array(2)
		c.Out.Int(int64(e.DB))
		if _, refusal := c.KeyFilterIn(e.DB, "ft.dictdump", false); refusal != "" {
			c.Out.Null()
		} else {
			c.Out.BulkString(strings.TrimPrefix(e.Name, index.DictionaryPrefix))
		}
	}
}
