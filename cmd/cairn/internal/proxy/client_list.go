package proxy

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// profile is the part of a session's state that CLIENT LIST shows.
type profile struct {
	labels
	resp3              bool
	db                 int64
	command            string
	inTransaction      bool
	queued             int
	channels, patterns int
	active             time.Duration // a clock value
}

// labels holds the settings that describe a client.
type labels struct {
	user, name, library, version string
	noEvict, noTouch             bool
}

func (l *labels) userName() string { return cmp.Or(l.user, "default") }

func (l *labels) set(option string, value []byte) {
	switch option {
	case "client|setname":
		l.name = string(value)
	case "client|setinfo|lib-name":
		l.library = string(value)
	case "client|setinfo|lib-ver":
		l.version = string(value)
	case "client|no-evict":
		l.noEvict = command.EqualFold(value, "on")
	case "client|no-touch":
		l.noTouch = command.EqualFold(value, "on")
	}
}

// publishProfile makes the session's state visible to other sessions.
func (s *session) publishProfile() {
	s.profileMu.Lock()
	defer s.profileMu.Unlock()
	p := &s.profile
	*p = profile{labels: s.labels, resp3: s.resp3, db: s.database(), active: s.client.readAt}
	if s.lastRoute != nil {
		p.command = s.lastRoute.Name
	}
	if t := s.transaction; t != nil {
		p.inTransaction, p.queued = true, len(t.requests)
	}
	if sub := s.subscription; sub != nil {
		p.channels, p.patterns = len(sub.channels), len(sub.patterns)
	}
}

// describe returns the session's line in CLIENT LIST. Any goroutine may call it.
func (s *session) describe() string {
	s.profileMu.Lock()
	p := s.profile
	s.profileMu.Unlock()
	flags, protocol, now := "", 2, clock()
	for i, set := range []bool{p.channels+p.patterns > 0, p.inTransaction, s.client.blocked.Load(), p.noEvict, p.noTouch} {
		if set {
			flags += "PxbeT"[i : i+1]
		}
	}
	if p.resp3 {
		protocol = 3
	}
	if !p.inTransaction {
		p.queued = -1
	}
	fd := -1
	withDescriptor(s.client.conn, func(n int) { fd = n })
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=0 multi=%d "+
		"qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=%d events=r cmd=%s user=%s "+
		"redir=-1 resp=%d lib-name=%s lib-ver=%s\n",
		s.id, s.client.conn.RemoteAddr(), s.client.conn.LocalAddr(), fd, p.name, (now-s.created)/time.Second,
		(now-max(p.active, s.created))/time.Second, cmp.Or(flags, "N"), p.db, p.channels, p.patterns, p.queued,
		sessionBytes+s.usage.total.Load(), cmp.Or(p.command, "NULL"), p.userName(), protocol, p.library, p.version)
}

func (s *session) clientInfo(_ *route, args [][]byte) error {
	s.publishProfile()
	return s.rewrite(args, func(value) { s.reply(func(w *resp.Writer) { w.Verbatim("txt", s.describe()) }) })
}

// clientList lists this proxy's clients. A node checks the permission and the filters.
func (s *session) clientList(_ *route, args [][]byte) error {
	check := args
	if len(args) == 2 { // the node need not list its own clients
		check = words("CLIENT", "LIST", "TYPE", "master")
	}
	if _, err := s.fetchOK(&op{args: check, slot: anyNode}); err != nil {
		return err
	}
	s.publishProfile()
	all, filters := s.sessions.sorted(), parseClientFilters(args[2:])
	if !slices.Contains(all, s) { // it has half-closed
		all = append(all, s)
	}
	var list strings.Builder
	for _, other := range all {
		if line := other.describe(); filters.match(line, other == s) {
			if !s.scratch.reserve(3 * len(line)) {
				return errMemory
			}
			list.WriteString(line)
		}
	}
	s.reply(func(w *resp.Writer) { w.Verbatim("txt", list.String()) })
	return nil
}

// clientFilters holds the values of valid filters, by lower-case name. Only IDs have several.
type clientFilters map[string][]string

func parseClientFilters(args [][]byte) clientFilters {
	filters := clientFilters{}
	for len(args) > 1 {
		name := strings.ToLower(string(args[0]))
		if name != "id" && name != "not-id" {
			filters[name], args = []string{string(args[1])}, args[2:]
			continue
		}
		for args = args[1:]; len(args) > 0; args = args[1:] {
			if _, ok := resp.ParseInt(args[0]); !ok {
				break
			}
			filters[name] = append(filters[name], string(args[0]))
		}
	}
	return filters
}

func (f clientFilters) match(line string, self bool) bool {
	if len(f) == 0 {
		return true
	}
	fields := map[string]string{"type": "normal"}
	for field := range strings.FieldsSeq(line) {
		name, text, _ := strings.Cut(field, "=")
		fields[name] = text
	}
	if strings.Contains(fields["flags"], "P") {
		fields["type"] = "pubsub"
	}
	fields["maxage"] = fields["age"]
	fields["ip"], _, _ = net.SplitHostPort(fields["addr"])
	for name, values := range f {
		name, negated := strings.CutPrefix(name, "not-")
		var met bool
		switch has, want := fields[name], values[0]; name {
		case "skipme":
			met = !self || strings.EqualFold(want, "no")
		case "type":
			met = strings.EqualFold(has, want)
		case "flags":
			met = strings.Trim(want, has) == ""
		case "idle", "maxage":
			seconds, _ := strconv.Atoi(has)
			least, _ := strconv.Atoi(want)
			met = seconds >= least
		default:
			met = slices.Contains(values, has)
		}
		if met == negated {
			return false
		}
	}
	return true
}
