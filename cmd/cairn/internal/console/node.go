package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

const (
	slowRead     = 200 // entries read; only client commands are shown
	slowShown    = 50
	clientsShown = 200
	wordShown    = 80 // bytes of an argument in the slow log
)

// nodeDetails is the page's detail view of one node.
type nodeDetails struct {
	Slow    []slowCommand       `json:"slow"`
	Clients []map[string]string `json:"clients"`
	Count   int                 `json:"count"` // number of clients, including those not listed
	// Hot lists the hot keys by metric. It is nil if the node does not support HOTKEYS.
	Hot    map[string][]hotKey `json:"hot"`
	Errors []string            `json:"faults"` // errors for parts that the user may not see
}

type slowCommand struct {
	At     int64  `json:"at"`   // in ms
	Took   int64  `json:"took"` // in µs
	Text   string `json:"text"`
	Client string `json:"client"`
}

type hotKey struct {
	Word  string `json:"word"`
	Count int64  `json:"count"`
}

// node returns a node's slow log, its clients and, if available, its hot keys.
func (c *Console) node(s *session, r *http.Request) (any, error) {
	var req struct{ Node string }
	if err := read(r, &req); err != nil {
		return nil, err
	}
	if err := c.checkAddress(s, req.Node); err != nil {
		return nil, err
	}
	out := &nodeDetails{Slow: []slowCommand{}, Clients: []map[string]string{}, Errors: []string{}}
	ctx, cancel := context.WithTimeout(r.Context(), commandTimeout)
	defer cancel()
	return out, c.withConn(ctx, s.account, req.Node, func(conn *wire.Conn) error {
		for _, part := range []struct {
			request []string
			take    func(wire.Value)
		}{
			{[]string{"SLOWLOG", "GET", strconv.Itoa(slowRead)}, out.parseSlowLog},
			{[]string{"CLIENT", "LIST"}, out.parseClients},
			{[]string{"HOTKEYS", "GET"}, out.parseHotKeys},
		} {
			v, err := conn.Do(part.request...)
			if err != nil {
				return err
			}
			if !v.IsError() {
				part.take(v)
			} else if !strings.HasPrefix(v.Text, "ERR") { // ERR means an unsupported command
				out.Errors = append(out.Errors, strings.Join(part.request[:2], " ")+": "+v.Text)
			}
		}
		return nil
	})
}

func (out *nodeDetails) parseSlowLog(v wire.Value) {
	for _, e := range v.Elems {
		if len(e.Elems) < 5 {
			continue
		}
		if len(out.Slow) == slowShown {
			return
		}
		if len(e.Elems[3].Elems) == 0 || isManagementCommand(strings.ToLower(strings.Join(e.Elems[3].Strings(), "|"))) {
			continue
		}
		words := make([]string, len(e.Elems[3].Elems))
		for i, w := range e.Elems[3].Strings() {
			words[i] = human.Word(w[:min(len(w), wordShown)])
		}
		out.Slow = append(out.Slow, slowCommand{e.Elems[1].Int() * 1000, e.Elems[2].Int(), strings.Join(words, " "), e.Elems[4].Text})
	}
}

func (out *nodeDetails) parseClients(v wire.Value) {
	for line := range strings.Lines(v.Text) {
		out.Count++
		if len(out.Clients) >= clientsShown {
			continue
		}
		client := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			name, text, _ := strings.Cut(field, "=")
			if slices.Contains([]string{"id", "addr", "name", "age", "idle", "db", "cmd", "user", "lib-name", "tot-mem"}, name) {
				client[name] = text
			}
		}
		out.Clients = append(out.Clients, client)
	}
}

// parseHotKeys extracts the key list of each metric, whose field name starts with "by-".
func (out *nodeDetails) parseHotKeys(v wire.Value) {
	out.Hot = map[string][]hotKey{}
	if len(v.Elems) == 1 { // a single tracking session
		v = v.Elems[0]
	}
	for name, list := range fieldsOf(v) {
		measure, found := strings.CutPrefix(name, "by-")
		if !found {
			continue
		}
		for pair := range slices.Chunk(list.Elems, 2) {
			if len(pair) == 2 {
				out.Hot[measure] = append(out.Hot[measure], hotKey{human.Word(pair[0].Text), pair[1].Int()})
			}
		}
	}
}
