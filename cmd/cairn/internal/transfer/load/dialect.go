package load

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/config"
)

// Dialect identifies the server that ran a log of commands, because a few commands store different
// data on different servers. It is a Redis version, valkeyDialect, or "" if the server is unknown.
type Dialect string

const valkeyDialect Dialect = "VALKEY"

// dialectOf returns the dialect of the commands that follow an RDB file.
func dialectOf(f *rdb.File) Dialect {
	if f.ValkeyVersion != "" {
		return valkeyDialect
	}
	if d := Dialect(f.RedisVersion); d.redis() != 0 {
		return d
	}
	return ""
}

// redis returns the Redis version, or 0 for any other server.
func (d Dialect) redis() config.Version {
	v, _ := config.ParseVersion(string(d))
	return v
}

// deletesEmptyDocuments reports whether JSON.DEL deletes a key along with its last member.
func (d Dialect) deletesEmptyDocuments() bool { return d.redis() >= config.Redis8 }

// Command returns the command that selects the dialect for a connection to Cairn.
func (d Dialect) Command() []string { return []string{"CAIRN.REPLAY", cmp.Or(string(d), "UNKNOWN")} }

var dialectCommands = []string{"JSON.DEL", "JSON.FORGET", "JSON.MSET", "SORT", "EVAL", "EVALSHA"}

// DependsOnDialect reports whether the dialect can affect the data that a command stores.
func DependsOnDialect(name string) bool {
	return slices.ContainsFunc(dialectCommands, func(c string) bool { return len(c) == len(name) && strings.EqualFold(c, name) })
}

func anyDependsOnDialect(commands [][]string) bool {
	return slices.ContainsFunc(commands, func(args []string) bool { return DependsOnDialect(args[0]) })
}

// useDialect makes all connections, including future ones, run later commands in a dialect.
func (l *Loader) useDialect(d Dialect) error {
	if current := l.dialect.Load(); current != nil && *current == d {
		return nil
	}
	err := l.awaitReplies() // a connection must be idle to change its dialect
	l.dialect.Store(&d)
	return err
}

// setDialect selects a dialect on an idle connection. If the node lacks or denies the command for
// that, the dialect is emulated.
func (c *laneConn) setDialect(d *Dialect) error {
	c.Timeout = replyTimeout
	defer func() { c.Timeout = 0 }()
	c.dialect, c.emulation = d, nil
	v, err := c.Do(d.Command()...)
	if err != nil || !v.IsError() {
		return err
	}
	hello, err := c.Do("HELLO", "2")
	target := Dialect(hello.Field("version").Text)
	// If COMMAND is denied, only the version identifies Cairn.
	c.emulation = &emulation{source: *d, target: target, cairn: c.loads || target == config.DefaultRedisVersion}
	if hello.Field("server").Text == "valkey" {
		c.emulation.target = valkeyDialect
	}
	return err
}

// SplitJSONMSet returns one JSON.MSET for each key. The paths of a key stay together, because Redis
// resolves all of them before it writes.
func SplitJSONMSet(args []string) (commands [][]string) {
	position := map[string]int{}
	for triplet := range slices.Chunk(args[1:], 3) {
		i, ok := position[triplet[0]]
		if !ok {
			i, position[triplet[0]] = len(commands), len(commands)
			commands = append(commands, []string{args[0]})
		}
		commands[i] = append(commands[i], triplet...)
	}
	return commands
}
