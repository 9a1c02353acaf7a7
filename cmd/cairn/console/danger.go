package console

import (
	"slices"
	"strings"
)

// dangers say what commands do that somebody should want before they run. Further words of a name
// are those of a subcommand.
var dangers = map[string]string{
	"flushall":                     "Deletes all keys of all databases on the node.",
	"flushdb":                      "Deletes all keys of this database on the node.",
	"shutdown":                     "Stops the node. Somebody has to start it again on its machine.",
	"swapdb":                       "Exchanges two databases at once, for all clients.",
	"keys":                         "Reads the names of all keys in one go, and sends those that match. With many keys others have to wait; the key browser looks in small steps.",
	"debug":                        "Is for tests: it can stop or block the node.",
	"migrate":                      "Sends keys to another node, and deletes them on this one.",
	"failover":                     "Gives the place of this primary to a replica.",
	"replicaof":                    "Makes the node a replica, whose data are replaced, or a primary of its own.",
	"slaveof":                      "Makes the node a replica, whose data are replaced, or a primary of its own.",
	"config set":                   "Changes how the node works, at once.",
	"config rewrite":               "Overwrites the node's configuration file with what is in force.",
	"config resetstat":             "Sets the node's statistics to zero.",
	"acl setuser":                  "Changes a user's rights on this node, at once.",
	"acl deluser":                  "Deletes users on this node and closes their connections.",
	"acl load":                     "Replaces all users by those of the file.",
	"acl save":                     "Overwrites the file of users.",
	"acl log reset":                "Forgets what was refused lately.",
	"cairn.acl setuser":            "Changes a user's rights on all nodes of the cluster, at once.",
	"cairn.acl deluser":            "Deletes users on all nodes of the cluster and closes their connections.",
	"cairn.acl share":              "Gives all nodes of the cluster the users that this one has.",
	"client kill":                  "Closes connections of clients.",
	"client pause":                 "Has all clients wait.",
	"client unpause":               "Lets clients go on that were told to wait.",
	"client unblock":               "Ends a client's wait for a key.",
	"script flush":                 "Forgets all scripts: programs have to load theirs again.",
	"script load":                  "Keeps a script on the node, for all clients.",
	"script kill":                  "Ends the scripts that have run for long.",
	"function flush":               "Deletes all functions.",
	"function delete":              "Deletes a library of functions.",
	"function restore":             "Changes the functions that all clients use.",
	"function load":                "Changes the functions that all clients use.",
	"function kill":                "Ends the functions that have run for long.",
	"cluster reset":                "Has the node leave the cluster. A replica loses its data.",
	"cluster failover":             "Makes this replica the primary of its shard.",
	"cluster forget":               "Takes a node out of this node's view of the cluster.",
	"cluster meet":                 "Brings the node together with another one, and their clusters.",
	"cluster replicate":            "Makes the node a replica, whose data are replaced.",
	"cluster addslots":             "Gives slots to this node.",
	"cluster addslotsrange":        "Gives slots to this node.",
	"cluster delslots":             "Takes slots from this node: nobody serves their keys.",
	"cluster delslotsrange":        "Takes slots from this node: nobody serves their keys.",
	"cluster flushslots":           "Takes all slots from this node: nobody serves their keys.",
	"cluster setslot":              "Changes who has a slot.",
	"cluster migrateslots":         "Moves slots with their keys to another node.",
	"cluster migration import":     "Moves slots with their keys from other nodes to this one.",
	"cluster migration cancel":     "Stops moves of slots: the keys stay where they were.",
	"cluster cancelslotmigrations": "Stops all moves of slots from this node: the keys stay where they were.",
	"cluster recover":              "Forms the group that decides on primaries anew, with what this node knows. That is for when most of its voters are lost for good.",
	"cluster bumpepoch":            "Has this node's claims count for more than others'.",
	"cluster saveconfig":           "Writes the node's view of the cluster to its file.",
	"latency reset":                "Forgets the latencies that were measured.",
	"slowlog reset":                "Forgets the slow commands.",
	"commandlog reset":             "Forgets commands that were slow, or had a large request or reply.",
	"hotkeys start":                "Begins to measure which keys are asked for most, and forgets what was found before.",
	"hotkeys stop":                 "Ends the search for the keys that are asked for most.",
	"hotkeys reset":                "Forgets which keys are asked for most.",
	"cairn.cut":                    "Holds writes back: it is a part of a backup.",
	"cairn.backup start":           "Begins a backup of this node.",
	"cluster set-config-epoch":     "Changes the node's epoch, which only a new node may do.",
}

// readers have subcommands, of which those named here only tell something, or concern no more than
// the connection, which ends with the command. Every other one is asked about.
var readers = map[string][]string{
	"acl":          {"cat", "dryrun", "genpass", "getuser", "list", "log", "users", "whoami"},
	"cairn.acl":    {},
	"cairn.backup": {"status"},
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

// harmless commands count as dangerous on the node, for what they tell or because they take long.
var harmless = []string{
	"info", "role", "lastsave", "sort", "sort_ro", "object", "memory", "command", "bgsave", "save", "bgrewriteaof", "restore", "restore-asking",
}

// danger says what a command does that should be confirmed, "" for an ordinary one. What is not
// known here goes by the node's own word.
func danger(request []string, info commandInfo) string {
	names := namesOf(request)
	for _, name := range names {
		if why := dangers[name]; why != "" {
			return why
		}
	}
	name := strings.ToLower(request[0])
	if known, ok := readers[name]; ok {
		if reads(known, names) {
			return ""
		}
		return "Is not known to read only: it may change the node, or the cluster."
	}
	if !slices.Contains(harmless, name) && info.dangerous() {
		return "The node counts this command as dangerous."
	}
	return ""
}

// maxName is how many words the name of a command has at most, such as CLUSTER MIGRATION IMPORT.
const maxName = 3

// namesOf are the names that a request may mean, the longest first: its first words in small
// letters.
func namesOf(request []string) (names []string) {
	for n := min(len(request), maxName); n > 0; n-- {
		names = append(names, strings.ToLower(strings.Join(request[:n], " ")))
	}
	return names
}

// reads reports whether one of the names is that of a known subcommand, or there is none.
func reads(known, names []string) bool {
	return len(names) == 1 || slices.ContainsFunc(names, func(name string) bool {
		_, sub, _ := strings.Cut(name, " ")
		return sub == "help" || slices.Contains(known, sub)
	})
}
