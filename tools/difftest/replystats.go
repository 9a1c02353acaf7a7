package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	table "github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// replyStats counts the replies to each command, in total and per option. It exposes weak coverage:
// little is compared for a command that always fails or finds nothing.
type replyStats map[string]*replyCounts

type replyCounts struct{ sent, rejected, empty int }

// add counts a command's reply.
func (c replyStats) add(args []string, reply wire.Value) {
	row, options := tokensOf(args)
	if row == "" {
		return
	}
	c.count(row, reply)
	for _, token := range options {
		if slices.ContainsFunc(args[1:], func(a string) bool { return strings.EqualFold(a, token) }) {
			c.count(row+" "+token, reply)
		}
	}
}

func (c replyStats) count(name string, reply wire.Value) {
	t := c[name]
	t.sent++
	switch {
	case reply.IsError():
		t.rejected++
	case isEmpty(reply):
		t.empty++
	}
}

// isEmpty reports whether a reply is null, 0 or an empty array. It examines an array's last
// element, which skips a leading cursor.
func isEmpty(v wire.Value) bool {
	if n := len(v.Elems); n > 0 {
		return v.Elems[n-1].Kind == '*' && isEmpty(v.Elems[n-1])
	}
	return v.Null || v.Text == "" || v.Kind == ':' && v.Text == "0"
}

// newReplyStats returns a table with a row for every command and option, so that unsent ones are
// listed too.
func newReplyStats() replyStats {
	c := make(replyStats)
	var list func(*table.Command)
	list = func(row *table.Command) {
		c[row.Name] = &replyCounts{}
		for _, token := range tokens(row.Args) {
			c[row.Name+" "+token] = &replyCounts{}
		}
		for _, sub := range row.Sub {
			list(sub)
		}
	}
	handlers.NewTable().Each(list)
	return c
}

// print writes a line for each command and option.
func (c replyStats) print(out io.Writer) {
	fmt.Fprintf(out, "%-40s %9s %9s %9s\n", "", "sent", "rejected", "empty")
	for _, name := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(out, "%-40s %9d %9d %9d\n", name, c[name].sent, c[name].rejected, c[name].empty)
	}
}

// tokensOf returns a request's name in the command table and the command's option tokens.
func tokensOf(args []string) (name string, options []string) {
	row := workload.Lookup(args)
	if row == nil {
		return "", nil
	}
	options = tokens(row.Args)
	slices.Sort(options)
	return row.Name, slices.Compact(options)
}

func tokens(args []arg.Doc) (found []string) {
	for _, a := range args {
		if a.Token != "" {
			found = append(found, a.Token)
		}
		found = append(found, tokens(a.Args)...)
	}
	return found
}
