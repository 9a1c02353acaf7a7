package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// commandTimeout limits the duration of a command.
const commandTimeout = 10 * time.Second

// maxText limits the displayed size of a reply.
const maxText = 256 << 10

// movedRouter follows MOVED. ASK occurs only for single keys of a slot that Redis's tools are
// migrating, and is shown to the user instead.
var movedRouter = remote.Client{NoAsk: true}

// statefulCommands either take a connection out of request-reply mode or affect only that
// connection. They are rejected, because the console uses a new connection for each command.
var statefulCommands = []string{
	"monitor", "sync", "psync", "replconf", "cairn.sync", "multi", "exec", "discard", "watch", "unwatch",
	"auth", "hello", "quit", "reset", "select", "readonly", "readwrite", "asking",
}

// output is the reply to a command from one node.
type output struct {
	Node string `json:"node"`
	Text string `json:"text"`
	Took int64  `json:"took"` // in µs, including the round trip
	// Failed is set after any error, so that the page does not run the commands that follow.
	Failed bool `json:"failed,omitempty"`
	// Confirm, if set, describes what the command would do. The command has not been run.
	Confirm string `json:"confirm,omitempty"`
}

// command runs a line typed into the command line.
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
	if strings.ContainsAny(strings.TrimSpace(line.Line), "\r\n") {
		return nil, httpError{http.StatusBadRequest, `a command must be one line: write a line break as \n, in double quotes`}
	}
	words, ok := resp.SplitArgs([]byte(line.Line))
	if !ok {
		return nil, httpError{http.StatusBadRequest, "unbalanced quotes"}
	}
	if len(words) == 0 {
		return nil, httpError{http.StatusBadRequest, "the command is empty"}
	}
	request := make([]string, len(words))
	for i, w := range words {
		request[i] = string(w)
	}
	if slices.Contains([]string{"subscribe", "psubscribe", "ssubscribe"}, strings.ToLower(request[0])) {
		return nil, httpError{http.StatusBadRequest, strings.ToUpper(request[0]) + " needs a persistent connection: use the Pub/sub tab, or cairn cli"}
	}
	if slices.Contains(statefulCommands, strings.ToLower(request[0])) {
		return nil, httpError{http.StatusBadRequest, strings.ToUpper(request[0]) + " needs a persistent connection: use cairn cli. (To select a database, use the menu next to the command line.)"}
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
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	began := time.Now()
	router, sent := movedRouter, false
	router.NoRedirect = !follow
	v, err := router.Do(ctx, addr, remote.NotIdempotent, func(to wire.Hop) (v wire.Value, err error) {
		addr, sent = to.Addr, false
		err = c.withConn(ctx, s.account, addr, func(conn *wire.Conn) (err error) {
			conn.Timeout = commandTimeout
			if err := selectDB(conn, db); err != nil {
				return err
			}
			sent = true
			if v, err = conn.Do(request...); err != nil {
				return err
			}
			v, err = remote.MarkScriptError(request, v, func(args []string) (wire.Value, error) { return conn.Do(args...) })
			return err
		})
		return v, err
	})
	out := output{Node: addr, Took: time.Since(began).Microseconds(), Failed: err != nil || v.IsError()}
	switch {
	case err != nil && !sent:
		out.Text = "(error) the command was not sent: " + err.Error()
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		out.Text = "(error) no answer within " + commandTimeout.String() + ": the connection was closed, but the command may still be running"
	case err != nil:
		out.Text = "(error) " + err.Error()
	default:
		out.Text = replyfmt.Abridged(request, v, maxText)
	}
	return out
}
