package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/audit"
)

// The audit log shows an argument only if a rule in this file allows it, so the arguments of a new
// command are redacted by default.

// maxAuditArgs is the number of arguments that an event lists.
const maxAuditArgs = 128

// publicArgs maps a command to the number of its leading arguments that are names or options.
var publicArgs = func() map[string]int {
	counts := make(map[string]int)
	for count, names := range map[int]string{
		1: `debug acl|getuser ft.config|get ft.config|set ft.create ft.alter ft.search ft.aggregate ft.hybrid
			ft.info ft.tagvals ft.synupdate ft.dictadd ft.dictdel ft.aliasdel fcall fcall_ro keys select`,
		2: `acl|dryrun replicaof slaveof ft.dropindex ft.drop ft.aliasadd ft.aliasupdate`,
		3: `cluster|meet`,
		4: `migrate`,
		maxAuditArgs: `flushall flushdb swapdb shutdown failover bgsave acl|log acl|deluser cairn.acl|deluser
			cairn.acl|share client|kill client|pause client|unblock client|no-evict function|delete
			function|flush script|flush cairn.purge|start cairn.scrub|start cluster|addslots
			cluster|addslotsrange cluster|delslots cluster|delslotsrange cluster|failover cluster|flushslot
			cluster|forget cluster|replicate cluster|reset cluster|set-config-epoch cluster|setslot
			cluster|trimslots cluster|migrateslots cluster|migration cairn.standby|set cairn.standby|sync
			cairn.standby|writer`,
	} {
		for name := range strings.FieldsSeq(names) {
			counts[name] = count
		}
	}
	return counts
}()

// auditArgs returns the arguments after the command's name, with all but names and options
// redacted.
func auditArgs(cmd *Command, args [][]byte) []string {
	first := cmd.aclTemplate.First
	if len(args) <= first {
		return nil
	}
	var keys []int
	if cmd.Flags&RouteByFirstArg == 0 {
		keys, _ = cmd.KeysOf(nil, args) // a malformed request has no keys to show
	}
	shown := make([]string, min(len(args)-first, maxAuditArgs))
	for n := range shown {
		i := first + n
		isName := slices.Contains(keys, i) || n < cmd.Channels.Count || cmd.Channels.Count < 0
		shown[n] = redactedArg
		switch cmd.Name {
		case "acl|setuser", "cairn.acl|setuser":
			shown[n] = auditRule(string(args[i]), n == 0)
		case "config|set", "config|persist":
			if n%2 == 0 && isDirective(args[i]) || n%2 == 1 && config.Public(string(args[i-1]), string(args[i])) {
				shown[n] = audit.Text(args[i])
			}
		case "config|get":
			if isDirective(args[i]) || strings.Contains(string(args[i]), "*") {
				shown[n] = audit.Text(args[i])
			}
		default:
			if n < publicArgs[cmd.Name] || isName && !secretArg(cmd, args, i) {
				shown[n] = audit.Text(args[i])
			}
		}
	}
	if more := len(args) - first - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("... (%d more arguments)", more))
	}
	return shown
}

func isDirective(name []byte) bool {
	_, err := config.Canonical(string(name))
	return err == nil
}

// auditRule returns an argument of ACL SETUSER. Of a password or a hash, it keeps the operator,
// which shows whether one was added or removed.
func auditRule(text string, isUser bool) string {
	if text != "" && strings.ContainsAny(text[:1], "><#!") {
		return text[:1] + redactedArg
	}
	if isName := isUser && len(strings.Fields(text)) == 1; !isName && acl.MayHavePassword(text) {
		return redactedArg
	}
	return audit.Text([]byte(text))
}
