package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

const (
	maxRedirects = 5
	// commandFor is how long a command may take.
	commandFor = 10 * time.Second
)

// streams are commands after which a connection is no longer one of requests and replies, or whose
// effect ends with the connection: here each command has one of its own.
var streams = []string{
	"subscribe", "psubscribe", "ssubscribe", "monitor", "sync", "psync", "replconf", "cairn.sync", "multi", "exec", "discard", "watch", "unwatch",
	"auth", "hello", "quit", "reset", "select", "readonly", "readwrite", "asking",
}

// output is what a command has answered, on one node or several.
type output struct {
	Node string `json:"node"`
	Text string `json:"text"`
	Took int64  `json:"took"` // in µs, with the way to the node
	// Confirm says what the command would do: nothing was done yet.
	Confirm string `json:"confirm,omitempty"`
}

// command runs a line that somebody has typed.
func (c *Console) command(s *session, r *http.Request) (any, error) {
	var line struct {
		Line      string
		Node      string // an address, automatic, allPrimaries or allNodes
		DB        int
		Confirmed bool
	}
	if err := read(r, &line); err != nil {
		return nil, err
	}
	words, ok := resp.SplitArgs([]byte(line.Line))
	if !ok {
		return nil, refusal{http.StatusBadRequest, "a quote is not closed"}
	}
	if len(words) == 0 {
		return nil, refusal{http.StatusBadRequest, "there is no command in this line"}
	}
	request := make([]string, len(words))
	for i, w := range words {
		request[i] = string(w)
	}
	if slices.Contains(streams, strings.ToLower(request[0])) {
		return nil, refusal{http.StatusBadRequest, strings.ToUpper(request[0]) + " needs a connection that stays: use redis-cli. (The database is chosen beside this line.)"}
	}
	info := c.describe(r.Context(), s, request)
	why := danger(request, info)
	nodes, follow, err := c.route(s, line.Node, request, info, why != "")
	if err != nil {
		return nil, err
	}
	if why != "" && !line.Confirmed {
		return []output{{Node: strings.Join(nodes, ", "), Confirm: why}}, nil
	}
	all := make([]output, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { all[i] = c.run(r.Context(), s, node, follow, line.DB, request) })
	}
	wg.Wait()
	return all, nil
}

// run runs a command on a node, and follows its redirections if follow is set.
func (c *Console) run(ctx context.Context, s *session, addr string, follow bool, db int, request []string) output {
	ctx, cancel := context.WithTimeout(ctx, commandFor)
	defer cancel()
	began := time.Now()
	var v wire.Value
	var err error
	sent := false
	for range maxRedirects {
		next := ""
		sent = false
		err = c.ask(ctx, s.who, addr, func(conn *wire.Conn) (err error) {
			conn.Timeout = commandFor
			if err := choose(conn, db); err != nil {
				return err
			}
			sent = true
			v, err = conn.Do(request...)
			next = redirected(v, addr)
			return err
		})
		if err != nil || next == "" || !follow {
			break
		}
		addr = next
	}
	out := output{Node: addr, Took: time.Since(began).Microseconds()}
	switch {
	case err != nil && !sent:
		out.Text = "(error) the command was not sent: " + err.Error()
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		out.Text = "(error) no answer within " + commandFor.String() + ": the connection was closed, the command may go on"
	case err != nil:
		out.Text = "(error) " + err.Error()
	default:
		out.Text = replyText(v)
	}
	return out
}

// redirected is where a reply sends a request to, "" if it doesn't. ASK is for single keys of a
// slot that moves by stock tools: the page shows that reply.
func redirected(v wire.Value, asked string) string {
	fields := strings.Fields(v.Text)
	if !v.IsError() || len(fields) != 3 || fields[0] != "MOVED" {
		return ""
	}
	if strings.HasPrefix(fields[2], ":") { // the node does not know its own address
		return asked[:strings.LastIndexByte(asked, ':')] + fields[2]
	}
	return fields[2]
}
