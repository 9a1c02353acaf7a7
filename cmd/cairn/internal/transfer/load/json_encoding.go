package load

import (
	"slices"

	"github.com/cairndb/cairn/engine/rdb"
)

// withTextJSON returns the command with any JSON value converted from CBOR to text, because Cairn
// 0.4 and Redis before 8.8 read only text. A value that cannot be converted is left to the target.
func withTextJSON(name string, args []string) []string {
	const maxText = 8 * maxWholePayload
	i := 3
	if name == loadValue {
		i = 2
	} else if name != "RESTORE" && name != "RESTORE-ASKING" {
		return args
	}
	if i < len(args) {
		if converted, ok := rdb.JSONAsText(args[i], name == loadValue, maxText); ok {
			args = slices.Clone(args)
			args[i] = converted
		}
	}
	return args
}
