package searchcmd

import (
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/glob"
)

// configGet replies with a map in RESP3, and with an array of pairs in RESP2.
func configGet(c *command.Ctx) {
	var pairs [][2]string
	for _, o := range config.SearchOptions {
		if glob.Match(c.Args[2], []byte(o.Name), true) {
			value := c.Node.Config.Get([]string{o.Directive})[0][1]
			if value == "-1" { // only the limits on results can be negative
				value = "unlimited"
			}
			pairs = append(pairs, [2]string{o.Name, value})
		}
	}
	if c.Out.Proto3 {
		c.Out.Map(len(pairs))
	} else {
		c.Out.Array(len(pairs))
	}
	for _, p := range pairs {
		if !c.Out.Proto3 {
			c.Out.Array(2)
		}
		c.Out.Simple(p[0])
		c.Out.BulkString(p[1])
	}
}

func configSet(c *command.Ctx) {
	name, value := string(c.Args[2]), string(c.Args[3])
	for _, o := range config.SearchOptions {
		if strings.EqualFold(name, o.Name) {
			c.ReplyOK(c.Node.Config.SetFromClient([][2]string{{o.Directive, value}}, c.IsLocal()))
			return
		}
	}
	c.Out.Error("Invalid option")
}

func configHelp(c *command.Ctx) {
	c.ReplyHelp("FT.CONFIG",
		"GET <pattern>", "    Return the search options that match the glob-like <pattern>, and their values.",
		"SET <option> <value>", "    Set a search option on this node. CONFIG SET sets the equivalent search-* directive.")
}
