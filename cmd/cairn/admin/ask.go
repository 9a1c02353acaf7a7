// Package admin looks after a cluster as a client of its nodes: it asks all of them how they are,
// evens out what they have, and has them form their group anew. The package prints nothing.
package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Answer is what one node says of itself and of the cluster, or why it says nothing.
type Answer struct {
	Addr  string
	Err   error
	nodes []Line
	// fields are those of CLUSTER INFO, INFO replication, backup and tls, and refusalField.
	fields map[string]string
	keys   int64 // of all databases, -1 when not known
	// moves are its present exports of slots.
	moves []map[string]string
	alone bool // it belongs to no cluster
	// More are the replies to the Asker's own commands, in their order.
	More []wire.Value
}

// refuses reports whether the node answers, but not to this user or password: it is not lost.
func (answer *Answer) refuses() bool {
	return answer.Err != nil && isRefusal(answer.Err.Error())
}

func isRefusal(err string) bool {
	return slices.ContainsFunc([]string{"WRONGPASS", "NOAUTH", "NOPERM"}, func(code string) bool { return strings.Contains(err, code) })
}

// Line is a line of CLUSTER NODES.
type Line struct {
	ID, addr string
	bus      string // its port, empty for that of clients + 10000
	flags    []string
	Primary  string // the ID, empty for a primary
	Slots    []slotRange
	Open     []openSlot // only in the node's own line
}

// Asker asks the nodes of a cluster how they are.
type Asker struct {
	User     string // whose password Password is, "" for the user of the command line
	Password string
	Timeout  time.Duration // for one node, from the connection to its last reply
	// More are further commands for every node; their replies may be errors.
	More [][]string
	// Alone has nodes without a cluster described, too: see alone.go.
	Alone bool
	// Idle keeps connections from one question to the next; nil for new ones each time.
	Idle *Idle
}

// maxAsked bounds how many nodes are asked: Redis's limit of a cluster.
const maxAsked = 1000

// Cluster asks the first of the seeds that answers, then all nodes that it knows at once, and so on
// while nodes are found that only others know. An error says that no seed answered.
func (a *Asker) Cluster(ctx context.Context, seeds []string) ([]Answer, error) {
	var answers []Answer
	var failures []error
	for _, seed := range seeds {
		answer := a.Node(ctx, seed)
		if answer.Err == nil {
			answers = append(answers, a.fromPrimary(ctx, answer))
			break
		}
		failures = append(failures, fmt.Errorf("%s: %w", seed, answer.Err))
	}
	if len(answers) == 0 {
		return nil, errors.Join(failures...)
	}
	first := answers[0].Self().ID
	asked, heard := map[string]bool{first: true}, map[string]bool{first: true}
	for news := answers; len(news) > 0; {
		// A node may answer at the address of another one as well, whose place it has taken.
		news = slices.DeleteFunc(a.all(ctx, unasked(news, asked)), func(answer Answer) bool {
			id := answer.Self().ID
			again := answer.Err == nil && heard[id]
			heard[id] = true
			return again
		})
		answers = append(answers, news...)
	}
	return answers, nil
}

// unasked finds the addresses of nodes, by their ID, that nobody asked yet, and notes them in
// asked.
func unasked(answers []Answer, asked map[string]bool) (addrs []string) {
	for _, answer := range answers {
		for _, n := range answer.nodes {
			if !asked[n.ID] && n.addr != "" && len(asked) < maxAsked {
				asked[n.ID] = true
				addrs = append(addrs, n.addr)
			}
		}
	}
	return addrs
}

func (a *Asker) all(ctx context.Context, addrs []string) []Answer {
	answers := make([]Answer, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { answers[i] = a.Node(ctx, addr) })
	}
	wg.Wait()
	return answers
}

func (a *Asker) Node(ctx context.Context, addr string) Answer {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	answer := Answer{Addr: addr, fields: map[string]string{}, keys: -1}
	answer.Err = a.ask(ctx, &answer)
	if ctx.Err() != nil && answer.Err != nil {
		answer.Err = fmt.Errorf("no answer within %v", a.Timeout)
	}
	return answer
}

func (a *Asker) ask(ctx context.Context, answer *Answer) error {
	if conn := a.Idle.take(answer.Addr); conn != nil && a.askOn(ctx, conn, answer) == nil {
		return nil // else the node may have been started again since
	}
	conn, err := a.connect(ctx, answer.Addr)
	if err != nil {
		return err
	}
	return a.askOn(ctx, conn, answer)
}

func (a *Asker) askOn(ctx context.Context, conn *wire.Conn, answer *Answer) (err error) {
	defer func() { a.Idle.put(answer.Addr, conn, err) }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for _, command := range append(questions, a.More...) {
		if err := conn.Send(command...); err != nil {
			return err
		}
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	return a.read(conn, answer)
}

// questions are for every node; read knows their order.
var questions = [][]string{
	{"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}, {"INFO", "replication"}, {"INFO", "keyspace"}, {"CLUSTER", "GETSLOTMIGRATIONS"}, {"INFO", "backup"},
	{"INFO", "engine"}, {"INFO", "tls"},
}

// refusalField is the field of INFO engine that says why the node takes no writes.
const refusalField = "engine_writes_refused"

// connect returns a connection that is logged in.
func (a *Asker) connect(ctx context.Context, addr string) (*wire.Conn, error) {
	conn, err := wire.DialContext(ctx, addr)
	if err != nil {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // without the address, which is shown beside it
		}
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := conn.LoginAs(a.User, a.Password); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// session opens a connection for a few commands.
func (a *Asker) session(ctx context.Context, addr string, fn func(*wire.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	conn, err := wire.DialContext(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := conn.LoginAs(a.User, a.Password); err != nil {
		return err
	}
	return fn(conn)
}

// read takes the replies. Only CLUSTER NODES and CLUSTER INFO are always answered: a node that gets
// a full sync may refuse the others.
func (a *Asker) read(conn *wire.Conn, answer *Answer) error {
	replies := make([]wire.Value, len(questions)+len(a.More))
	for i := range replies {
		v, err := conn.Receive()
		if err != nil {
			return err
		}
		replies[i] = v
	}
	answer.More = replies[len(questions):]
	if a.Alone && withoutCluster(replies[0]) {
		return answer.readAlone(replies)
	}
	for _, v := range replies[:2] {
		if err := v.Err(); err != nil {
			return err
		}
	}
	answer.nodes = parseNodes(replies[0].Text, answer.Addr)
	if answer.Self().ID == "" {
		return errors.New("CLUSTER NODES does not name the node itself")
	}
	answer.add(replies[1].Text)
	if !replies[2].IsError() {
		answer.add(replies[2].Text)
	}
	if !replies[3].IsError() {
		answer.keys = keysOf(wire.Fields(replies[3].Text))
	}
	answer.addState(replies)
	for _, m := range migrationsOf(replies[4]) {
		if s := m["state"]; m["operation"] == "EXPORT" && s != "success" && s != "failed" && s != "cancelled" {
			answer.moves = append(answer.moves, m)
		}
	}
	return nil
}

// keysOf adds up the keys of all databases (INFO keyspace).
func keysOf(databases map[string]string) (keys int64) {
	for _, counts := range databases {
		n, _, _ := strings.Cut(strings.TrimPrefix(counts, "keys="), ",")
		keys += max(0, Number(n))
	}
	return keys
}

// addState takes the node's fields on its backup, certificates and disk, if it reports them.
func (answer *Answer) addState(replies []wire.Value) {
	for _, v := range []wire.Value{replies[5], replies[7]} {
		if !v.IsError() {
			answer.add(v.Text)
		}
	}
	if why := wire.Fields(replies[6].Text)[refusalField]; !replies[6].IsError() && why != "" {
		answer.fields[refusalField] = why
	}
}

func (answer *Answer) add(info string) {
	maps.Copy(answer.fields, wire.Fields(info))
}

// number is a field's value, -1 when there is none.
func (answer *Answer) number(field string) int64 { return Number(answer.fields[field]) }

// number reads a count or an offset, -1 for anything else.
func Number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}

// votes reports whether the node takes part as one of the group's present voters, which newest
// names: a voter that was replaced may not have heard of that. Where newest doesn't name them, the
// node's own word has to do.
func (answer *Answer) votes(newest *Answer) bool {
	if answer.Err != nil || answer.fields["cluster_group_id"] != newest.fields["cluster_group_id"] {
		return false
	}
	switch answer.fields["cluster_group_state"] {
	case "leader", "follower", "candidate":
		ids, named := newest.fields["cluster_group_voter_ids"]
		return !named || slices.Contains(strings.Split(ids, ","), answer.Self().ID)
	}
	return false
}

// self is the node's own line, empty when it does not answer.
func (answer *Answer) Self() Line {
	for _, n := range answer.nodes {
		if n.is("myself") {
			return n
		}
	}
	return Line{}
}

func (n Line) is(flag string) bool {
	for _, f := range n.flags {
		if f == flag {
			return true
		}
	}
	return false
}

// parseNodes reads CLUSTER NODES as the node at addr answers it. Lines that are too short are left
// out.
func parseNodes(text, addr string) (nodes []Line) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 8 {
			continue
		}
		n := Line{ID: fields[0], flags: strings.Split(fields[2], ",")}
		n.addr = nodeAddress(fields[1], addr, n.is("myself"))
		n.bus = busPort(fields[1])
		if fields[3] != "-" {
			n.Primary = fields[3]
		}
		for _, part := range fields[8:] {
			n.take(part)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// nodeAddress reads ip:port@busport[,hostname]. A node that does not know its own address is where
// it was asked.
func nodeAddress(field, asked string, myself bool) string {
	if myself {
		return asked
	}
	field, _, _ = strings.Cut(field, "@")
	i := strings.LastIndexByte(field, ':')
	if i <= 0 || field[i+1:] == "0" {
		return ""
	}
	return net.JoinHostPort(strings.Trim(field[:i], "[]"), field[i+1:])
}

// busPort reads the bus port of ip:port@busport[,hostname], empty for the usual one.
func busPort(field string) string {
	field, _, _ = strings.Cut(field, ",")
	client, bus, _ := strings.Cut(field, "@")
	if port, err := strconv.Atoi(client[strings.LastIndexByte(client, ':')+1:]); err == nil && strconv.Itoa(port+10000) == bus {
		return ""
	}
	return bus
}

// take reads what stands behind the fixed fields: 7, 7-9, [7->-id] or [7-<-id].
func (n *Line) take(part string) {
	if inner, ok := strings.CutPrefix(part, "["); ok {
		inner = strings.TrimSuffix(inner, "]")
		for _, kind := range []struct{ arrow, state string }{{"->-", migrating}, {"-<-", importing}} {
			if slot, id, ok := strings.Cut(inner, kind.arrow); ok {
				if s, ok := slotNumber(slot); ok {
					n.Open = append(n.Open, openSlot{Slot: s, State: kind.state, NodeID: id})
				}
			}
		}
		return
	}
	first, last, ranged := strings.Cut(part, "-")
	if !ranged {
		last = first
	}
	a, ok1 := slotNumber(first)
	b, ok2 := slotNumber(last)
	if ok1 && ok2 && a <= b {
		n.Slots = append(n.Slots, slotRange{a, b})
	}
}
