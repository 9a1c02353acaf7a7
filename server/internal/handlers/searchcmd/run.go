// Package searchcmd implements the FT.* commands on top of package searchnet. A handler parses and
// copies its arguments, and then does its work off the event loop.
package searchcmd

import (
	"context"
	"errors"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/resp"
)

// replyError is an error whose text is the entire reply. Clients match these texts.
type replyError string

func (e replyError) Error() string { return string(e) }

const (
	errUnknownIndex replyError = "Unknown index name"
	// Redis capitalizes this text differently when it drops an index, and clients compare the case.
	errDropUnknown replyError = "Unknown Index name"
)

// noSuchIndex returns the error of a query for a missing index.
func noSuchIndex(name string) error {
	return replyError(command.Excerpt([]byte(name)) + ": no such index")
}

// call is the part of a request that runs off the event loop, where it must not use the Ctx.
type call struct {
	service *searchnet.Service
	caller  searchnet.Caller
	out     *resp.Writer
}

// run calls work to write the reply. If work fails, its error replaces the reply; index.ErrNoIndex
// is replaced by the parameter missing. The user must be able to read all keys of each index that
// work uses.
func run(c *command.Ctx, missing error, work func(context.Context, *call) error) {
	k, permit := &call{service: c.Node.Search}, c.PrefixFilter()
	c.RunSearch(func(ctx context.Context, caller searchnet.Caller, out *resp.Writer) error {
		k.caller, k.out = caller, out
		k.caller.Permit = permit
		err := work(ctx, k)
		if errors.Is(err, index.ErrNoIndex) {
			return missing
		}
		return err
	})
}

// replyOK replies with OK if err is nil, and returns err.
func (k *call) replyOK(err error) error {
	if err == nil {
		k.out.OK()
	}
	return err
}

// writeValue writes a value of a result. Numbers are strings in both protocols.
func writeValue(out *resp.Writer, v expr.Value) {
	switch v.Kind {
	case expr.Null:
		out.Null()
	case expr.List:
		out.Array(len(v.List))
		for _, item := range v.List {
			writeValue(out, item)
		}
	default:
		out.BulkString(v.String())
	}
}

// writeRow writes a map from the names of columns to their values.
func writeRow(out *resp.Writer, row expr.Row) {
	out.Map(len(row))
	for i := range row {
		out.BulkString(row[i].Name)
		writeValue(out, row[i].Value)
	}
}

// writeStrings writes an array of bulk strings.
func writeStrings(out *resp.Writer, texts []string) {
	out.Array(len(texts))
	for _, text := range texts {
		out.BulkString(text)
	}
}

// beginResults starts the RESP3 reply of a query. count results and endResults must follow.
func beginResults(out *resp.Writer, count int) {
	out.Map(5)
	out.Simple("attributes")
	out.Array(0)
	out.Simple("format")
	out.Simple("STRING")
	out.Simple("results")
	out.Array(count)
}

func endResults(out *resp.Writer, total int64, warnings []string) {
	out.Simple("total_results")
	out.Int(total)
	out.Simple("warning")
	writeStrings(out, warnings)
}
