package handlers

import (
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

// TestCommandsTouchOnlyDeclaredKeys runs requests that follow each row's argument description, but
// repeat options and name keys like options. The locks, COMMAND GETKEYS and the ACL check must all
// cover each key that the handler reads or changes.
func TestCommandsTouchOnlyDeclaredKeys(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	admin := commandtest.Connect(t, n)
	// Scripts are checked command by command, and MIGRATE needs a second node.
	const exempt = command.RunsCommands | command.OwnLocks | command.Unlocked | command.World | command.Admin |
		command.Pubsub | command.RouteByFirstArg | command.UsesIndexes
	commands.EachRow(func(cmd *command.Command) {
		if len(cmd.Keys) == 0 || cmd.Run == nil || cmd.Flags&exempt != 0 {
			return
		}
		g := requestGenerator{rand.New(rand.NewPCG(1, uint64(crc32.ChecksumIEEE([]byte(cmd.Name))))), tokensOf(cmd.Args)}
		movable, rounds, accepted := cmd.Flags&command.MovableKeys != 0, 15, 0
		if movable {
			rounds = 400
		}
		for range rounds {
			request := g.request(cmd)
			ok, err := checkDeclaredKeys(admin, n, cmd, request)
			if err != nil {
				t.Errorf("%q: %v", request, err)
				return
			}
			if ok {
				accepted++
			}
		}
		if movable && accepted == 0 {
			t.Errorf("%s rejected every request", cmd.Name)
		}
	})
}

// sampleValues has a command that creates a key for each group. Other groups get a string.
var sampleValues = map[string]string{
	"generic": "RPUSH KEY 1", "list": "RPUSH KEY 1", "set": "SADD KEY 1", "sorted-set": "ZADD KEY 1 1", "hash": "HSET KEY 1 1",
	"geo": "GEOADD KEY 1 1 1", "stream": "XGROUP CREATE KEY 1 0 MKSTREAM", "hyperloglog": "PFADD KEY 1",
	"json": "JSON.SET KEY $ 1", "cms": "CMS.INITBYDIM KEY 2 2", "tdigest": "TDIGEST.CREATE KEY", "topk": "TOPK.RESERVE KEY 1",
	"bf": "BF.ADD KEY 1", "cf": "CF.ADD KEY 1", "timeseries": "TS.ADD KEY 1 1", "array": "ARSET KEY 1 1",
	"vector_set": "VADD KEY VALUES 1 1 1", "suggestion": "FT.SUGADD KEY 1 1",
}

// checkDeclaredKeys runs a request and rolls it back. accepted is false after an error reply.
func checkDeclaredKeys(admin *commandtest.Client, n *commandtest.Node, cmd *command.Command, request []string) (accepted bool, err error) {
	var args [][]byte
	for _, word := range request {
		args = append(args, []byte(word))
	}
	if !cmd.ArityOK(len(args)) {
		return false, nil
	}
	var declared []string
	var locked []engine.Key
	idx, _ := cmd.KeysOf(nil, args) // a malformed request may use only the keys before the error
	for _, i := range idx {
		declared, locked = append(declared, request[i]), append(locked, n.Store.Key(request[i]))
		create := []string{"SET", "KEY", "1"}
		if line, ok := sampleValues[cmd.Group]; ok {
			create = strings.Fields(line)
		}
		create[slices.Index(create, "KEY")] = request[i]
		admin.Do("DEL", request[i])
		admin.Do(create...)
	}
	c := admin
	if cmd.Flags&command.Blocking != 0 {
		c = commandtest.Connect(admin.T, n) // the request may leave it blocked
	}
	var changed []string
	errRollBack := errors.New("roll back")
	err = n.Store.Update(func(txn *engine.Txn) error {
		c.Session.Out.Buf = c.Session.Out.Buf[:0]
		ctx := command.Ctx{Session: c.Session, Node: n.Node, Cmd: cmd, Args: args, Txn: txn}
		ctx.Call()
		c.Session.Memory.Hold(0)
		accepted = !strings.HasPrefix(string(c.Session.Out.Buf), "-")
		c.Session.FinishReply(0)
		txn.ChangedKeys(func(k engine.Key) { changed = append(changed, string(k.Name)) })
		for _, word := range request { // Update locks any other key as soon as it is looked up
			slot := n.Store.Key(word).Slot
			if txn.Locked(slot) && !slices.ContainsFunc(locked, func(k engine.Key) bool { return k.Slot == slot }) {
				return errors.New("accessed the undeclared key " + word)
			}
		}
		return errRollBack
	}, locked...)
	switch {
	case !errors.Is(err, errRollBack):
		return false, err
	case !accepted:
		return false, nil
	}
	uses, _ := cmd.KeyUses(args)
	for _, name := range declared {
		if !slices.ContainsFunc(uses, func(k command.KeyUse) bool { return request[k.Index] == name }) {
			return true, errors.New("COMMAND GETKEYS omits " + name)
		}
		// The user has all permissions for the other keys, and may read this one if it has changed.
		// As in Redis, read access suffices for XREADGROUP, although it updates the consumer group.
		needsWrite := slices.Contains(changed, name) && cmd.Flags&command.Write != 0 && cmd.Name != "xreadgroup"
		rules := []string{"ACL", "SETUSER", "probe", "reset", "+@all"}
		for _, other := range declared {
			if other != name {
				rules = append(rules, "~"+other)
			} else if needsWrite {
				rules = append(rules, "%R~"+name)
			}
		}
		admin.Expect("+OK", rules...)
		if reply := admin.Do(append([]string{"ACL", "DRYRUN", "probe"}, request...)...).String(); !strings.Contains(reply, "no permissions") {
			return true, errors.New("the ACL check does not protect " + name + ": " + reply)
		}
	}
	return true, nil
}

// tokensOf returns the alphabetic keywords of an argument description.
func tokensOf(docs []arg.Doc) (tokens []string) {
	for _, d := range docs {
		if d.Token >= "A" && d.Token <= "Z" {
			tokens = append(tokens, d.Token)
		}
		tokens = append(tokens, tokensOf(d.Args)...)
	}
	return tokens
}

type requestGenerator struct {
	*rand.Rand
	tokens []string
}

// request ends with further options, in any order.
func (g requestGenerator) request(cmd *command.Command) []string {
	request := g.sequence(strings.Split(cmd.Name, "|"), cmd.Args)
	options := slices.DeleteFunc(slices.Clone(cmd.Args), func(d arg.Doc) bool { return !d.Optional })
	for len(options) > 0 && g.IntN(2) == 0 {
		request = g.argument(request, options[g.IntN(len(options))])
	}
	return request
}

func (g requestGenerator) sequence(request []string, docs []arg.Doc) []string {
	for _, d := range docs {
		times := 1
		if d.Optional {
			times = []int{0, 0, 0, 0, 1, 2}[g.IntN(6)]
			if d.Type == "key" {
				times = g.IntN(4)
			}
		}
		for range times {
			request = g.argument(request, d)
		}
	}
	return request
}

func (g requestGenerator) argument(request []string, d arg.Doc) []string {
	for i := 0; i == 0 || d.Multiple && g.IntN(3) == 0; i++ {
		if d.Token != "" && (i == 0 || d.MultipleToken) {
			request = append(request, d.Token)
		}
		switch d.Type {
		case "pure-token":
		case "block":
			request = g.sequence(request, d.Args)
		case "oneof":
			request = g.argument(request, d.Args[g.IntN(len(d.Args))])
		case "key", "pattern":
			request = append(request, g.name())
		case "string":
			request = append(request, []string{"1", "1", "1", g.name()}[g.IntN(4)])
		default:
			request = append(request, []string{"1", "1", "2", "0"}[g.IntN(4)])
		}
	}
	return request
}

func (g requestGenerator) name() string {
	if len(g.tokens) > 0 && g.IntN(2) == 0 {
		return g.tokens[g.IntN(len(g.tokens))]
	}
	return []string{"a", "b", "c", "d", "2"}[g.IntN(5)]
}
