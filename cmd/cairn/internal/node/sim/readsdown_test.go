package sim

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

const (
	downText      = "-CLUSTERDOWN The cluster is down"
	readsOnlyText = "-CLUSTERDOWN The cluster is down and only accepts read commands"
)

// replyPoller is a connection that polls a node for expected replies.
type replyPoller struct {
	t     *testing.T
	node  *Node
	first []string // sent first on each new connection
	conn  *wire.Conn
}

func newReplyPoller(t *testing.T, n *Node, first ...string) *replyPoller {
	t.Helper()
	a := &replyPoller{t: t, node: n, first: first}
	a.dial()
	return a
}

func (a *replyPoller) dial() {
	a.t.Helper()
	a.conn = dial(a.t, a.node)
	if len(a.first) > 0 {
		if _, err := a.conn.Must(a.first...); err != nil {
			a.t.Fatal(err)
		}
	}
}

// await polls until command returns want, and accepts only the replies in before until then. A
// pattern that ends in a space is a prefix. It reconnects if the connection is closed, which a
// primary does if its lease ends between a command and the reply.
func (a *replyPoller) await(command, want string, before ...string) {
	a.t.Helper()
	is := func(got, want string) bool {
		return got == want || strings.HasSuffix(want, " ") && strings.HasPrefix(got, want)
	}
	poll.Succeeds(a.t, 60*time.Second, func() error {
		v, err := a.conn.Do(strings.Fields(command)...)
		if errors.Is(err, io.EOF) {
			a.dial()
			return fmt.Errorf("%s: %w", command, err)
		}
		if err != nil {
			a.t.Fatalf("%s: %v", command, err)
		}
		got := v.String()
		switch {
		case is(got, want):
			return nil
		case slices.ContainsFunc(before, func(b string) bool { return is(got, b) }):
			return fmt.Errorf("%s: %s", command, got)
		}
		a.t.Fatalf("%s: %s, want %s", command, got, want)
		return nil
	})
}

// TestReadsWhenDown checks that with cluster-allow-reads-when-down, a cluster that has lost slots
// serves reads of the remaining ones. A primary without a quorum serves none, because it may have
// been replaced. Its replica serves clients that sent READONLY.
func TestReadsWhenDown(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4), 3)
		primary, second, third, replica := nodes[0], nodes[1], nodes[2], nodes[3]
		allow := func(yes string) {
			for _, n := range []*Node{primary, replica} {
				do(t, n, "CONFIG", "SET", "cluster-allow-reads-when-down", yes)
			}
		}
		const here, elsewhere = "b", "a" // of the first and of the third primary
		p, plain, r := newReplyPoller(t, primary), newReplyPoller(t, replica), newReplyPoller(t, replica, "READONLY")
		p.await("SET "+here+" old", "+OK")
		r.await("GET "+here, `$"old"`, "$null", "-MOVED ")

		// Two of three voters are lost.
		allow("yes")
		second.Kill()
		third.Kill()
		p.await("GET "+here, downText, `$"old"`) // it cannot be replaced until its lease ends
		for range 3 {
			p.await("GET "+here, downText)
		}
		p.await("SET "+here+" new", readsOnlyText, downText)
		r.await("SET "+here+" new", readsOnlyText, "-MOVED ")
		r.await("GET "+here, `$"old"`)
		plain.await("GET "+here, "-MOVED ")
		allow("no")
		p.await("GET "+here, downText)
		r.await("GET "+here, downText, `$"old"`) // it may take longer to notice than the primary

		// The quorum is back, but the third primary's slots are lost.
		second.Start()
		allow("yes")
		p.await("GET "+here, `$"old"`, downText)
		poll.Within(t, "the third primary has failed", 60*time.Second, func() bool {
			for line := range strings.Lines(do(t, primary, "CLUSTER", "NODES")) {
				if strings.Contains(line, third.Addr()+"@") && strings.Contains(line, "master,fail ") {
					return true
				}
			}
			return false
		})
		p.await("SET "+here+" new", readsOnlyText)
		p.await("GET "+elsewhere, "-MOVED ")
		r.await("GET "+here, `$"old"`)
		allow("no")
		p.await("GET "+here, downText)
		r.await("GET "+here, downText, `$"old"`) // it may take longer to notice than the primary
		p.await("SET "+here+" new", downText)
	})
}
