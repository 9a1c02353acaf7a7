package compare

import (
	"fmt"
	"slices"
)

// connect discovers both sides, and rejects the comparison of a server with itself.
func (w *worker) connect() error {
	var ids [2][]string
	for i, c := range w.clients {
		l, err := c.refresh()
		if err != nil {
			return err
		}
		for _, addr := range l.nodes {
			cn, err := c.conn(addr, 0)
			if err != nil {
				return err
			}
			ids[i] = append(ids[i], addr, cn.runID)
		}
	}
	same := slices.ContainsFunc(ids[src], func(id string) bool { return id != "" && slices.Contains(ids[dst], id) })
	if !same && slices.Contains(slices.Concat(ids[src], ids[dst]), "") {
		var err error
		if same, err = w.sameWithoutRunIDs(); err != nil {
			return err
		}
	}
	if same {
		return fmt.Errorf("%s and %s are the same server or cluster", w.source.Addr, w.target.Addr)
	}
	return nil
}

// identityProbes is the number of connections that sameWithoutRunIDs opens to recognize a server.
const identityProbes = 16

// sameWithoutRunIDs reports whether one process owns slot 0 on both sides, for users who may not
// run INFO. A server numbers its connections in ascending order, and HELLO returns that number to
// any user. If connections to alternating sides keep getting ascending numbers, there is one
// server, whichever names, ports or tunnels lead to it. Without HELLO, only the resolved addresses
// can be compared.
func (w *worker) sameWithoutRunIDs() (bool, error) {
	var peers [2]string
	var last int64
	numbered := true
	for i := range identityProbes {
		id, peer, err := w.clients[i%2].newConnectionID()
		if err != nil {
			return false, err
		}
		peers[i%2], numbered = peer, numbered && id > 0
		switch {
		case !numbered && i > 0:
			return peers[src] == peers[dst], nil
		case numbered && id <= last:
			return false, nil
		}
		last = id
	}
	return true, nil
}

// newConnectionID connects to the owner of slot 0. It returns the server's number for the
// connection, or 0 if HELLO is rejected, and the resolved address.
func (c *client) newConnectionID() (id int64, peer string, err error) {
	addr := c.layout.Load().owner(0)
	cn, err := c.Dial(c.ctx, addr)
	if err != nil {
		return 0, "", c.failure(addr, err)
	}
	defer cn.Close()
	defer cn.CloseOnDone(c.ctx)()
	hello, err := cn.Do("HELLO", "2")
	if err != nil {
		return 0, "", c.failure(addr, err)
	}
	return hello.Field("id").Int(), cn.RemoteAddr().String(), nil
}
