package remote

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
)

func TestMarkScriptError(t *testing.T) {
	const moved, marked = "MOVED 1 b:1", ScriptErrorCode + " MOVED 1 b:1"
	for name, c := range map[string]struct {
		command, reply string
		later          []string // the node's replies to further commands
		want           string
	}{
		"no script":                 {"SET", moved, nil, moved},
		"an ordinary error":         {"EVAL", "ERR x", nil, "ERR x"},
		"a lasting rejection":       {"fcall", moved, []string{moved}, moved},
		"a past rejection by Cairn": {"EVALSHA", moved, []string{"NOSCRIPT", ScriptErrorCode + " ASK"}, moved},
		"an imitation on Redis":     {"EVALSHA", moved, []string{"NOSCRIPT", "ASK"}, marked},
		"another rejection":         {"EVALSHA", moved, []string{"MOVED 1 c:1", "NOPERM"}, marked},
	} {
		got, err := MarkScriptError([]string{c.command, "code", "1", "key", "argument"}, wire.Value{Kind: '-', Text: c.reply},
			func(args []string) (wire.Value, error) {
				if len(c.later) == 0 || strings.Contains(strings.Join(args, " "), "code") {
					t.Fatalf("%s: sent %q", name, args)
				}
				v := wire.Value{Kind: '-', Text: c.later[0]}
				c.later = c.later[1:]
				return v, nil
			})
		if got.Text != c.want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", name, got.Text, err, c.want)
		}
	}
}
