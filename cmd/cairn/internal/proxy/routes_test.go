package proxy

import (
	"slices"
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

// A command that is missing here could show or change keys outside a namespace, or reveal its
// prefix.
func TestEveryCommandIsClassifiedForNamespaces(t *testing.T) {
	shared := strings.Fields(`acl asking auth client cluster clusterscan command commandlog config discard echo exec function
		hello hotkeys info lastsave latency lolwut module multi ping psubscribe publish pubsub punsubscribe quit readonly
		readwrite reset role script select slowlog spublish subscribe time unsubscribe unwatch wait waitaof cairn.waitsync
		cairn.audit`)
	namesNoKey := strings.Fields("brpoplpush blmove blmovem bzmove")
	special := byName(namespaceRules())
	for cmd, r := range newCommands().routes {
		container, sub, _ := strings.Cut(cmd.Name, "|")
		_, listed := special[cmd.Name]
		switch n := r.namespaced; {
		case listed || n.class == refused || sub == "help" || cmd.Sub != nil || slices.Contains(shared, container):
		case len(cmd.Keys) == 0 && cmd.GetKeys == nil:
			t.Errorf("%s has no keys: add it to namespaceRules, or to the shared commands", cmd.Name)
		case (cmd.Flags&command.Blocking != 0 || strings.HasSuffix(cmd.Name, "mpop")) && n.names == nil && !slices.Contains(namesNoKey, cmd.Name):
			t.Errorf("the reply to %s may name a key: add it to keyNamesOf", cmd.Name)
		}
	}
}
