package scriptcmd

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/script"
)

// functions returns the node's functions, or replies with an error.
func functions(c *command.Ctx) (set *script.Set, ok bool) {
	set, err := c.Node.Functions()
	return set, c.Succeeded(err)
}

func fcall(c *command.Ctx) {
	set, ready := c.Node.ReadyFunctions()
	if !ready {
		if c.TimeLimit != nil {
			c.RunAgain()
			return
		}
		if set, ready = functions(c); !ready {
			return
		}
	}
	f := set.Function(c.Args[1])
	if f == nil {
		c.Out.Error("ERR Function not found")
		return
	}
	if _, ok := types.ParseInt(c.Args[2]); !ok {
		c.Out.Error("ERR Bad number of keys provided")
		return
	}
	if keys, args, ok := scriptArguments(c); ok {
		if c.TimeLimit != nil && !f.HasIdleInterpreter() {
			c.RunAgain()
			return
		}
		c.RunScript(&f.Script, keys, args)
	}
}

// functionLoad compiles a library and adds it to the stored libraries.
func functionLoad(c *command.Ctx) {
	replace := false
	for i := 2; i < len(c.Args)-1; i++ {
		if !c.ArgIs(i, "replace") {
			c.Out.Error("ERR Unknown option given: " + command.Excerpt(c.Args[i]))
			return
		}
		replace = true
	}
	library, err := c.Node.Compile(c.Args[len(c.Args)-1], &c.Memory)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	old, ok := functions(c)
	if !ok {
		return
	}
	set, err := old.With([]*script.Library{library}, replace)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	var text []byte
	if n := len(old.Libraries); n > 0 && len(set.Libraries) > n {
		// Nothing was replaced and the stored order is irrelevant, so append the new library
		// instead of encoding all of them again.
		text = rdb.AppendLibrary(slices.Clip(*c.Node.Store.Libraries()), library.Code)
	} else {
		text = encodeLibraries(set)
	}
	if storeFunctions(c, set, text) {
		c.Out.BulkString(library.Name)
	}
}

func encodeLibraries(set *script.Set) (text []byte) {
	for _, l := range set.Libraries {
		text = rdb.AppendLibrary(text, l.Code)
	}
	return text
}

// storeFunctions replaces the node's functions with set, or replies with an error. text is the
// encoding of set.
func storeFunctions(c *command.Ctx, set *script.Set, text []byte) bool {
	if _, confined := c.Namespace(); confined && !onlyAdds(c, set) {
		return false
	}
	if err := c.Node.AdmitFunctions(set.Bytes()); err != nil {
		c.Out.Error(err.Error())
		return false
	}
	if err := c.Txn.SetLibraries(text); err != nil {
		c.Fail(err)
		return false
	}
	c.Node.CacheFunctions(set)
	return true
}

// onlyAdds replies with an error unless set has all of the node's libraries. A library has no
// owner, and runs with its caller's permissions, so a namespace could otherwise reach other keys.
func onlyAdds(c *command.Ctx, set *script.Set) bool {
	old, ok := functions(c)
	if !ok {
		return false
	}
	codes := make(map[string][]byte, len(set.Libraries))
	for _, l := range set.Libraries {
		codes[l.Name] = l.Code
	}
	for _, l := range old.Libraries {
		if !bytes.Equal(codes[l.Name], l.Code) {
			c.Out.Error("NOPERM A user with a namespace can't change or delete the library '" + l.Name +
				"', because all users share it; use a user without a namespace")
			return false
		}
	}
	return true
}

func functionDelete(c *command.Ctx) {
	old, ok := functions(c)
	if !ok {
		return
	}
	set, found := old.Without(string(c.Args[2]))
	if !found {
		c.Out.Error("ERR Library not found")
		return
	}
	if storeFunctions(c, set, encodeLibraries(set)) {
		c.Out.OK()
	}
}

func functionFlush(c *command.Ctx) {
	if len(c.Args) > 3 {
		c.SubcommandSyntaxError("FUNCTION")
		return
	}
	if len(c.Args) == 3 && !c.ArgIs(2, "sync") && !c.ArgIs(2, "async") {
		c.Out.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
		return
	}
	if stored := c.Node.Store.Libraries(); stored == nil || len(*stored) == 0 || storeFunctions(c, &script.Set{}, nil) {
		c.Out.OK()
	}
}

func functionDump(c *command.Ctx) {
	var text []byte
	if libraries := c.Node.Store.Libraries(); libraries != nil {
		text = *libraries
	}
	c.Out.Bulk(rdb.DumpLibraries(text))
}

func functionRestore(c *command.Ctx) {
	replace := false
	old, err := c.Node.Functions()
	switch {
	case len(c.Args) == 3 || len(c.Args) == 4 && c.ArgIs(3, "append"):
	case len(c.Args) == 4 && c.ArgIs(3, "replace"):
		replace = true
	case len(c.Args) == 4 && c.ArgIs(3, "flush"):
		old, err = &script.Set{}, nil
	case len(c.Args) > 4:
		c.SubcommandSyntaxError("FUNCTION")
		return
	default:
		c.Out.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	if !c.Succeeded(err) {
		return
	}
	codes, err := rdb.LoadLibraries(c.Txn, c.Args[2])
	if err != nil {
		c.Fail(err)
		return
	}
	var more []*script.Library
	size := 0
	for _, code := range codes {
		l, err := c.Node.Compile(code, &c.Memory)
		if err == nil {
			size += l.Bytes
			err = c.Node.AdmitFunctions(size) // fail before compiling the remaining libraries
		}
		if err != nil {
			c.Out.Error(err.Error())
			return
		}
		more = append(more, l)
	}
	set, err := old.With(more, replace)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	if storeFunctions(c, set, encodeLibraries(set)) {
		c.Out.OK()
	}
}

func functionList(c *command.Ctx) {
	var pattern []byte
	withCode := false
	for i := 2; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "withcode") && !withCode:
			withCode = true
		case c.ArgIs(i, "libraryname") && pattern == nil:
			if i++; i == len(c.Args) {
				c.Out.Error("ERR library name argument was not given")
				return
			}
			pattern = c.Args[i]
		default:
			c.Out.Error("ERR Unknown argument " + command.Excerpt(c.Args[i]))
			return
		}
	}
	set, ok := functions(c)
	if !ok {
		return
	}
	var list []*script.Library
	for _, l := range set.Libraries {
		if pattern == nil || glob.Match(pattern, []byte(l.Name), true) {
			list = append(list, l)
		}
	}
	c.Out.Array(len(list))
	for _, l := range list {
		libraryInfo(c, l, withCode)
	}
}

func libraryInfo(c *command.Ctx, l *script.Library, withCode bool) {
	if withCode {
		c.Out.Map(4)
	} else {
		c.Out.Map(3)
	}
	c.WriteField("library_name", l.Name)
	c.WriteField("engine", "LUA")
	c.Out.BulkString("functions")
	c.Out.Array(len(l.Functions))
	for _, f := range l.Functions {
		c.Out.Map(3)
		c.WriteField("name", f.Name())
		c.Out.BulkString("description")
		if f.Description == nil {
			c.Out.Null()
		} else {
			c.Out.BulkString(*f.Description)
		}
		c.Out.BulkString("flags")
		c.WriteSimpleSet("", f.Flags.Names())
	}
	if withCode {
		c.Out.BulkString("library_code")
		c.Out.Bulk(l.Code)
	}
}

func functionStats(c *command.Ctx) {
	set, ok := functions(c)
	if !ok {
		return
	}
	c.Out.Map(2)
	c.Out.BulkString("running_script")
	if name, command, took, ok := c.Node.Scripts.Longest(); ok {
		c.Out.Map(3)
		c.WriteField("name", name)
		c.Out.BulkString("command")
		c.Out.Array(len(command))
		for _, arg := range command {
			c.Out.BulkString(arg)
		}
		c.WriteIntField("duration_ms", int(took.Milliseconds()))
	} else {
		c.Out.Null()
	}
	c.Out.BulkString("engines")
	c.Out.Map(1)
	c.Out.BulkString("LUA")
	c.Out.Map(2)
	c.WriteIntField("libraries_count", len(set.Libraries))
	c.WriteIntField("functions_count", set.Count())
}

func functionHelp(c *command.Ctx) {
	c.ReplyHelp("FUNCTION",
		"LOAD [REPLACE] <FUNCTION CODE>", "    Load a library. REPLACE overwrites a library with the same name.",
		"DELETE <LIBRARY NAME>", "    Delete a library.",
		"LIST [LIBRARYNAME PATTERN] [WITHCODE]", "    Describe the libraries and their functions.",
		"STATS", "    Return the running function and the number of libraries and functions.",
		"KILL", "    Kill functions that have run longer than busy-reply-threshold, and roll back their writes.",
		"FLUSH [ASYNC|SYNC]", "    Delete all libraries.",
		"DUMP", "    Return all libraries as a payload for FUNCTION RESTORE.",
		"RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]", "    Restore libraries from a payload. FLUSH deletes all libraries first, APPEND (default) adds to them, and REPLACE overwrites those with the same names.")
}
