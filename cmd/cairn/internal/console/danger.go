package console

import (
	"slices"
	"strings"
)

// dangers describes the commands that require confirmation. Keys with several words name
// subcommands.
var dangers = map[string]string{
	"flushall":                     "Deletes all keys of all databases on the node.",
	"flushdb":                      "Deletes all keys of this database on the node.",
	"shutdown":                     "Stops the node. It must then be restarted on its host.",
	"swapdb":                       "Swaps two databases immediately, for all clients.",
	"keys":                         "Scans all keys in one call, which can delay other clients if there are many. The key browser scans incrementally.",
	"debug":                        "Intended for testing: it can stop or block the node.",
	"migrate":                      "Sends keys to another node, and deletes them on this one.",
	"failover":                     "Fails over from this primary to a replica.",
	"replicaof":                    "Makes the node a replica, replacing its data, or an independent primary.",
	"slaveof":                      "Makes the node a replica, replacing its data, or an independent primary.",
	"config set":                   "Changes the node's configuration immediately.",
	"config persist":               "Changes the node's configuration immediately, and saves it for the next start.",
	"config rewrite":               "Overwrites the node's configuration file with the current settings.",
	"config resetstat":             "Resets the node's statistics.",
	"acl setuser":                  "Changes a user's permissions on this node immediately.",
	"acl deluser":                  "Deletes users on this node and closes their connections.",
	"acl load":                     "Replaces all users with those in the ACL file.",
	"acl save":                     "Overwrites the ACL file.",
	"acl log reset":                "Clears the ACL log.",
	"cairn.acl setuser":            "Changes a user's permissions on all nodes of the cluster immediately.",
	"cairn.acl deluser":            "Deletes users on all nodes of the cluster and closes their connections.",
	"cairn.acl share":              "Copies this node's users to all nodes of the cluster.",
	"client kill":                  "Closes client connections.",
	"client pause":                 "Pauses all clients.",
	"client unpause":               "Resumes paused clients.",
	"client unblock":               "Unblocks a client that is blocked on a key.",
	"script flush":                 "Clears the script cache: applications must load their scripts again.",
	"script load":                  "Adds a script to the node's script cache, for all clients.",
	"script kill":                  "Kills long-running scripts.",
	"function flush":               "Deletes all functions.",
	"function delete":              "Deletes a function library.",
	"function restore":             "Changes the functions that all clients use.",
	"function load":                "Changes the functions that all clients use.",
	"function kill":                "Kills long-running functions.",
	"cluster reset":                "Removes the node from the cluster. A replica loses its data.",
	"cluster failover":             "Promotes this replica to primary of its shard.",
	"cluster forget":               "Removes a node from this node's view of the cluster.",
	"cluster meet":                 "Connects this node to another one, merging their clusters.",
	"cluster replicate":            "Makes the node a replica, replacing its data.",
	"cluster addslots":             "Assigns slots to this node.",
	"cluster addslotsrange":        "Assigns slots to this node.",
	"cluster delslots":             "Unassigns slots from this node: their keys become unavailable.",
	"cluster delslotsrange":        "Unassigns slots from this node: their keys become unavailable.",
	"cluster flushslot":            "Deletes all keys in this slot, in all databases.",
	"cluster flushslots":           "Unassigns all slots from this node: their keys become unavailable.",
	"cluster trimslots":            "Deletes this node's keys in slots of other shards, which may exist nowhere else.",
	"cluster setslot":              "Changes a slot's owner or migration state.",
	"cluster migrateslots":         "Migrates slots and their keys to another node.",
	"cluster migration import":     "Migrates slots and their keys from other nodes to this one.",
	"cluster migration cancel":     "Cancels slot migrations: the keys stay on the source.",
	"cluster cancelslotmigrations": "Cancels all slot migrations from this node: the keys stay on it.",
	"cluster recover":              "Rebuilds the Raft group from this node's state. Use it only after a permanent loss of quorum.",
	"cluster bumpepoch":            "Raises this node's epoch, so that its slot claims override those of other nodes.",
	"cluster saveconfig":           "Writes the node's view of the cluster to its file.",
	"latency reset":                "Clears the latency data.",
	"slowlog reset":                "Clears the slow log.",
	"commandlog reset":             "Clears the log of slow commands, large requests or large replies.",
	"hotkeys start":                "Starts tracking hot keys, and discards the previous results.",
	"hotkeys stop":                 "Stops tracking hot keys.",
	"hotkeys reset":                "Discards the hot key results.",
	"cairn.cut":                    "Pauses writes. It is an internal step of a backup.",
	"cairn.backup start":           "Starts a backup of this node.",
	"cairn.purge start":            "Starts rewriting the store and discarding the log, to erase deleted data.",
	"cairn.purge rollbacks":        "Deletes rollback files, which may hold the only copy of a write.",
	"cairn.purge forget":           "Stops counting a disconnected node as a member in purges.",
	"cairn.standby set":            "Changes whether the cluster accepts writes. It is an internal step of cairn standby.",
	"cairn.scrub start":            "Starts verifying all of this node's data, or restarts a running pass.",
	"cairn.scrub stop":             "Stops this node's scrub.",
	"cairn.scrub repair":           "Replaces this replica's data with a copy from its primary.",
	"cluster set-config-epoch":     "Changes the node's epoch, which only a new node may do.",
}

// readOnlySubcommands lists, for each container command, the subcommands that only read or that
// affect only the connection, which is closed after the command. All others require confirmation.
var readOnlySubcommands = map[string][]string{
	"acl":          {"cat", "dryrun", "genpass", "getuser", "list", "log", "users", "whoami"},
	"cairn.acl":    {},
	"cairn.backup": {"status"},
	"cairn.purge":  {"backups", "status"},
	"cairn.scrub":  {"status"},
	"client": {
		"caching", "capa", "getname", "getredir", "id", "info", "list", "no-evict", "no-touch", "reply", "setinfo", "setname", "tracking", "trackinginfo",
	},
	"cluster": {
		"count-failure-reports", "countkeysinslot", "getkeysinslot", "getslotmigrations", "info", "keyslot", "links", "migration status", "myid",
		"myshardid", "nodes", "replicas", "shards", "slaves", "slot-stats", "slots",
	},
	"commandlog": {"get", "len"},
	"config":     {"get"},
	"function":   {"dump", "list", "stats"},
	"hotkeys":    {"get"},
	"latency":    {"doctor", "graph", "histogram", "history", "latest"},
	"module":     {"list"},
	"script":     {"exists", "show"},
	"sentinel":   {"ckquorum", "get-master-addr-by-name", "master", "masters", "myid", "replicas", "sentinels", "slaves"},
	"slowlog":    {"get", "len"},
}

// harmless lists commands that are in @dangerous only because they reveal information or are slow.
var harmless = []string{
	"info", "role", "lastsave", "sort", "sort_ro", "object", "memory", "command", "bgsave", "save", "bgrewriteaof", "restore", "restore-asking",
}

// danger describes a command that requires confirmation, or returns "" for an ordinary one. For
// commands not listed here, the node's @dangerous category decides.
func danger(request []string, info commandInfo) string {
	if why := clusterDanger(request); why != "" {
		return why
	}
	names := namesOf(request)
	for _, name := range names {
		if why := dangers[name]; why != "" {
			return why
		}
	}
	name := strings.ToLower(request[0])
	if known, ok := readOnlySubcommands[name]; ok {
		if reads(known, names) {
			return ""
		}
		return "This command is not known to be read-only: it may change the node or the cluster."
	}
	if !slices.Contains(harmless, name) && info.dangerous() {
		return "The node classifies this command as dangerous."
	}
	return ""
}

// clusterDanger is like danger, for the commands that affect the entire cluster whichever node
// runs them.
func clusterDanger(request []string) string {
	has := func(option string) bool { return len(request) > 2 && strings.EqualFold(request[2], option) }
	switch name := strings.ToLower(request[0]); {
	case name == "ft.dropindex" && has("dd"), name == "ft.drop" && !has("keepdocs"):
		return "Drops the index and deletes all keys that it has indexed, on every shard."
	case name == "ft.dropindex":
		return "Drops the index on every shard. The keys remain, unless the index is TEMPORARY."
	case name == "ft.drop":
		return "Drops the index on every shard. The keys remain."
	case name == "cairn.acl" && len(request) > 1 && !strings.EqualFold(request[1], "share"):
		return dangers[name+" "+strings.ToLower(request[1])]
	}
	return ""
}

// maxName is the maximum number of words in a command name, as in CLUSTER MIGRATION IMPORT.
const maxName = 3

// namesOf returns the possible names of a request's command, longest first: its leading words in
// lowercase.
func namesOf(request []string) (names []string) {
	for n := min(len(request), maxName); n > 0; n-- {
		names = append(names, strings.ToLower(strings.Join(request[:n], " ")))
	}
	return names
}

// reads reports whether the request has no subcommand, or has HELP or one of those in known.
func reads(known, names []string) bool {
	return len(names) == 1 || slices.ContainsFunc(names, func(name string) bool {
		_, sub, _ := strings.Cut(name, " ")
		return sub == "help" || slices.Contains(known, sub)
	})
}
