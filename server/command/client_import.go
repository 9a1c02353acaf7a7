package command

import "github.com/cairndb/cairn/server/node"

// clientImportSource is CLIENT IMPORT-SOURCE. Unlike Valkey's it needs no directive first and so
// affects the whole node, which is why it is an administrative command.
func clientImportSource(c *Ctx) {
	if on, ok := parseOnOff(c); ok {
		c.setImportSource(c.Node, on)
		c.publish()
		c.Out.OK()
	}
}

func (s *Session) setImportSource(n *node.Node, on bool) {
	switch {
	case on && !s.importSource:
		n.Import.AddSources(1)
	case !on && s.importSource:
		n.Import.AddSources(-1)
	}
	s.importSource = on
}
