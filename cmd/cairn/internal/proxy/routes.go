package proxy

import (
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
)

// Requests without keys use these in place of a slot.
const (
	anyNode = keys.Slots + iota
	hubNode
)

// class determines where a command runs, and whether it may be part of a transaction.
type class uint8

const (
	unclassified class = iota
	byKeys             // on the owner of its keys
	anywhere           // on any primary
	onHub              // on the node for pub/sub
	everywhere         // on several shards; in a transaction only if there is just one
	setting            // on all links of the session
	special            // not in a transaction
	subscribes         // on the subscription's link; not in a transaction
	control            // immediately, even in a transaction
	refused
)

// route is the handling of one command.
type route struct {
	*command.Command
	class class
	// run, if set, serves a request after all earlier ones. Otherwise the request joins a round.
	run          func(*session, *route, [][]byte) error
	merge        merge // set if a request for several slots is split
	effect       effect
	usesDatabase bool

	namespaced *route   // replaces this route in a namespace
	names      keyNames // set only in such a route
}

// rule gives the route of some commands. A container's name stands for its unlisted subcommands.
type rule struct {
	class class
	run   func(*session, *route, [][]byte) error
	names string
}

// rules covers the commands that newRoute cannot classify from their declarations.
func rules() []rule {
	return []rule{
		{anywhere, nil, `ping echo time lolwut cairn.audit command acl|cat acl|genpass acl|whoami client|getname
			module|list ft.config|get function|list function|dump`},
		{everywhere, (*session).minimumOfAll, "lastsave cairn.waitsync"},
		{everywhere, (*session).functionStats, "function|stats"},
		{anywhere, (*session).configGet, "config|get"},
		{anywhere, (*session).searchCursor, "ft.cursor"},
		{anywhere, (*session).unwatch, "unwatch"},
		{onHub, nil, "publish pubsub"},

		{everywhere, (*session).wait, "wait waitaof"},
		{everywhere, (*session).countKeys, "dbsize"},
		{everywhere, (*session).findKeys, "keys"},
		{everywhere, (*session).scan, "scan"},
		{everywhere, (*session).randomKey, "randomkey"},
		{everywhere, (*session).flush, "flushall flushdb swapdb"},
		{everywhere, (*session).changeFunctions, "function|load function|delete function|flush function|restore"},
		{everywhere, strictIfEmbedded((*session).changeScripts), "script|load script|flush"},
		{everywhere, strictIfEmbedded((*session).scriptExists), "script|exists"},
		{everywhere, (*session).firstSuccess, "script|show script|kill function|kill"},

		{setting, (*session).changeSetting, "client|setname client|setinfo client|no-touch client|no-evict"},
		{setting, (*session).selectDatabase, "select"},
		{special, (*session).changeSetting, "auth hello"},
		{subscribes, (*session).subscribe, "subscribe psubscribe unsubscribe punsubscribe"},
		{special, (*session).info, "info"},
		{special, (*session).role, "role"},
		{special, (*session).clientID, "client|id"},
		{special, (*session).clientInfo, "client|info"},
		{special, (*session).clientList, "client|list"},
		{special, (*session).clientCapa, "client|capa"},
		{special, (*session).clusterDisabled, "cluster clusterscan asking readonly readwrite"},

		{control, (*session).multi, "multi"},
		{control, (*session).exec, "exec"},
		{control, (*session).discardTransaction, "discard"},
		{control, (*session).watchKeys, "watch"},
		{control, (*session).reset, "reset"},
		{control, (*session).quit, "quit"},

		{refused, nil, `client|tracking client|trackinginfo client|caching client|getredir client|reply
			ssubscribe sunsubscribe pubsub|shardchannels pubsub|shardnumsub himport migrate restore-asking sentinel
			memory|bigkeys memory|doctor memory|stats memory|malloc-stats memory|purge`},
	}
}

// merges lists the commands whose result for one key does not depend on the other keys.
var merges = map[string]merge{
	"mget": mergeValues, "json.mget": mergeValues, "mset": mergeOK,
	"del": mergeSum, "unlink": mergeSum, "exists": mergeSum, "touch": mergeSum,
}

// commands is the nodes' command table, with a route for each row.
type commands struct {
	*command.Table
	routes map[*command.Command]*route
}

func newCommands() *commands {
	c := &commands{handlers.NewTable(), map[*command.Command]*route{}}
	plain, namespaced := byName(rules()), byName(namespaceRules())
	c.EachRow(func(cmd *command.Command) {
		r := newRoute(cmd, plain)
		_, coversKeyspace := namespaced[cmd.Name]
		hasKeys := (len(cmd.Keys) > 0 || cmd.GetKeys != nil) && cmd.Flags&command.Pubsub == 0
		r.usesDatabase = hasKeys || coversKeyspace || cmd.Flags&command.UsesIndexes != 0
		r.namespaced = inNamespace(*r, namespaced)
		c.routes[cmd] = r
	})
	return c
}

func byName(rules []rule) map[string]rule {
	m := map[string]rule{}
	for _, rule := range rules {
		for name := range strings.FieldsSeq(rule.names) {
			m[name] = rule
		}
	}
	return m
}

func newRoute(cmd *command.Command, rules map[string]rule) *route {
	r := &route{Command: cmd, merge: merges[cmd.Name], effect: effectOf(cmd)}
	container, sub, _ := strings.Cut(cmd.Name, "|")
	rule, listed := rules[cmd.Name]
	if !listed {
		rule, listed = rules[container]
	}
	switch {
	case listed:
		r.class, r.run = rule.class, rule.run
	case cmd.Flags&command.Admin != 0 || strings.HasPrefix(cmd.Name, "cairn."):
		r.class = refused
	case len(cmd.Keys) > 0 || cmd.GetKeys != nil:
		r.class = byKeys
	case cmd.Flags&command.UsesIndexes != 0 || sub == "help" || cmd.Sub != nil:
		r.class = anywhere
	}
	return r
}

func effectOf(cmd *command.Command) (e effect) {
	if isBrief(cmd) {
		e |= brief
	}
	script := cmd.Flags&command.RunsCommands != 0
	if script {
		e |= runsScript
	}
	if cmd.Flags&(command.Write|command.MayReplicate) != 0 || script && cmd.Flags&command.ReadOnly == 0 ||
		strings.HasPrefix(cmd.Name, "ft.cursor|") {
		e |= once
		if cmd.Flags&(command.Pubsub|command.ReadOnly) == 0 {
			e |= writes
		}
		if cmd.Flags&command.UsesIndexes != 0 {
			e |= coordinates
		}
	}
	return e
}
