package load

import (
	"strings"
	"sync"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
)

func slotOf(key string) int { return int(keys.Slot([]byte(key))) }

// CommandTable returns the server's commands. Building the table takes milliseconds, which every
// start of the program would otherwise pay.
var CommandTable = sync.OnceValue(handlers.NewTable)

// firstKeys returns the names of the commands whose first argument is their only key.
var firstKeys = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{loadValue: true}
	CommandTable().Each(func(c *command.Command) {
		if c.GetKeys == nil && len(c.Sub) == 0 && len(c.Keys) == 1 {
			if k := c.Keys[0]; k.BeginIndex == 1 && k.LastKey == 0 && !k.ByKeyNum && k.BeginKeyword == "" {
				names[c.Name], names[strings.ToUpper(c.Name)] = true, true
			}
		}
	})
	return names
})

func firstKeyOnly(name string) bool { return firstKeys()[name] }

// maxWordLen exceeds the length of the names, options and counts that determine key positions.
const maxWordLen = 64

// keysOf returns the indexes of a command's keys.
func keysOf(args []string) []int {
	if firstKeyOnly(args[0]) && len(args) > 1 {
		return []int{1}
	}
	request := make([][]byte, len(args))
	for i, a := range args {
		request[i] = []byte(a[:min(len(a), maxWordLen)])
	}
	cmd, _ := CommandTable().Lookup(request)
	if cmd == nil {
		return nil
	}
	idx, err := cmd.KeysOf(nil, request)
	if err != nil {
		return nil
	}
	return idx
}
