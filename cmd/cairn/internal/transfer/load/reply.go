package load

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// Rejection returns why a node rejected a command or a part of it, or "" if it did not. Commands
// such as TS.MADD and BF.MADD report each rejected item inside an array. If the items have their
// own keys, part is the command with only the first rejected item; otherwise it is args.
func Rejection(args []string, reply wire.Value) (part []string, why string) {
	if reply.IsError() {
		return args, errorIn(reply)
	}
	first, rejected := 0, 0
	for i, item := range reply.Elems {
		text := errorIn(item)
		if item.Kind == ':' && item.Text == "-1" && isCuckooInsert(args[0]) {
			text = errCuckooFull
		}
		if text == "" {
			continue
		}
		if rejected++; rejected == 1 {
			first, why = i, text
		}
	}
	if rejected == 0 {
		return args, ""
	}
	if len(reply.Elems) > 1 {
		why = fmt.Sprintf("%s, for item %d; %d of %d items failed", why, first+1, rejected, len(reply.Elems))
	}
	if n := argsPerKey[strings.ToUpper(args[0])]; len(args) == 1+n*len(reply.Elems) {
		args = slices.Concat(args[:1], args[1+n*first:][:n])
	}
	return args, why
}

// isCuckooInsert reports whether a command replies with -1, not an error, for an item that it drops.
func isCuckooInsert(name string) bool {
	return strings.EqualFold(name, "CF.INSERT") || strings.EqualFold(name, "CF.INSERTNX")
}

// errorIn returns the text of the first error at any depth of a reply, or "".
func errorIn(v wire.Value) string {
	if v.IsError() {
		return cmp.Or(v.Text, "ERR")
	}
	for _, e := range v.Elems {
		if text := errorIn(e); text != "" {
			return text
		}
	}
	return ""
}
