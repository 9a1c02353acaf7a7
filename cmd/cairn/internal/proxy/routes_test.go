package proxy

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
)

func TestEveryCommandHasARoute(t *testing.T) {
	known := map[string]bool{}
	for cmd, r := range newCommands().routes {
		if known[cmd.Name] = true; r.class == unclassified {
			t.Errorf("%s has no routing class: add it to rules", cmd.Name)
		}
		if cmd.Flags&command.Blocking != 0 && timeoutIndexes[cmd.Name] == 0 && !strings.HasPrefix(cmd.Name, "xread") {
			t.Errorf("%s is missing from timeoutIndexes", cmd.Name)
		}
	}
	names := briefWrites
	for _, rule := range rules() {
		names += " " + rule.names
	}
	for name := range strings.FieldsSeq(names) {
		if !known[name] {
			t.Errorf("%s is not a command", name)
		}
	}
}
