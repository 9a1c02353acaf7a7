package admin

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
)

// Verdicts on a cluster.
const (
	Healthy  = "healthy"
	Degraded = "degraded" // it serves all slots that it can, but something is wrong
	Unusable = "unusable"
)

// States of an open slot, on the side that gives and on the side that gets.
const (
	migrating = "migrating"
	importing = "importing"
)

// Report is what an operator is shown. Numbers that could not be found out are left out.
type Report struct {
	Health string       `json:"health"`
	State  string       `json:"cluster_state"`
	SeenBy string       `json:"seen_by"` // whose CLUSTER NODES this is
	Nodes  int          `json:"nodes"`
	Slots  int          `json:"slots_covered"`
	Keys   int64        `json:"keys"`
	Epoch  int64        `json:"current_epoch"`
	Group  *groupReport `json:"group,omitempty"`
	// BackupLagMS is the age of the oldest end of the shards' backups. Shards that are lost do not
	// count, so only the storage tells which moments can be restored.
	BackupLagMS *int64             `json:"backup_lag_ms,omitempty"`
	Certificate *certificateReport `json:"first_certificate_expiry,omitempty"`
	Shards      []shardReport      `json:"shards"`
	Others      []nodeReport       `json:"nodes_without_slots"`
	Warnings    []string           `json:"warnings"`
	Notes       []string           `json:"notes"` // worth knowing, but as it was set up

	served  bool            // some primary serves its slots
	mends   map[string]Mend // by warning
	applied int64           // the group's last decision in the shown view, -1 if unknown
	// doubts are warnings that nodes asked a moment apart may give without a fault, by subject.
	doubts map[string]doubt
}

// doubt is a warning that counts only when it still holds a little later.
type doubt struct {
	warning string
	applied int64 // up to which decision of the group the node knew, -1 when that does not matter
}

// groupReport is the group of epochs, which decides which nodes are primaries.
type groupReport struct {
	Leader    string   `json:"leader"` // an address, or the ID; empty when there is none
	Term      int64    `json:"term"`
	Epoch     int64    `json:"epoch"`
	Voters    int64    `json:"voters"`
	Answering []string `json:"voters_answering"` // addresses
}

type shardReport struct {
	Slots    string       `json:"slots"`
	Count    int          `json:"slot_count"`
	Keys     *int64       `json:"keys,omitempty"`
	Primary  nodeReport   `json:"primary"`
	Replicas []nodeReport `json:"replicas"`
	Open     []openSlot   `json:"open_slots"`
	Moves    []moveReport `json:"migrations,omitempty"`

	first int
}

// moveReport is a migration of slots that is under way.
type moveReport struct {
	Slots     string `json:"slots"`
	To        string `json:"to"` // an address, or the ID
	State     string `json:"state"`
	Remaining int64  `json:"remaining_bytes"`
	Message   string `json:"message,omitempty"`
}

type openSlot struct {
	Slot   int    `json:"slot"`
	State  string `json:"state"`
	NodeID string `json:"node"` // the other side
}

type nodeReport struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Role    string `json:"role"`
	// Health is ok, fail?, fail, unreachable, link down, full sync or refuses writes.
	Health   string `json:"health"`
	Refusal  string `json:"writes_refused,omitempty"` // why
	Error    string `json:"error,omitempty"`
	Offset   *int64 `json:"offset,omitempty"`
	LagBytes *int64 `json:"lag_bytes,omitempty"`
	// LagSeconds counts since the last acknowledgement, or since the link is down.
	LagSeconds *int64      `json:"lag_seconds,omitempty"`
	LeaseMS    *int64      `json:"lease_ms,omitempty"`
	Sync       *syncReport `json:"full_sync,omitempty"`
}

type syncReport struct {
	Read  int64 `json:"read_bytes"`
	Total int64 `json:"total_bytes"` // 0 when not known yet
}

// slotRange is a range of slots, both ends in it.
type slotRange struct{ First, Last int }

func slotNumber(s string) (int, bool) {
	n, err := strconv.Atoi(s)
	return n, err == nil && n >= 0 && n < keys.Slots
}

func (r slotRange) String() string {
	if r.First == r.Last {
		return strconv.Itoa(r.First)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

func rangesText(ranges []slotRange) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return strings.Join(texts, " ")
}

// assessment is a report that is being made.
type assessment struct {
	Report
	answers []Answer
	base    *Answer            // whose view of the cluster is shown
	byID    map[string]*Answer // what the nodes say that answer
	errs    map[string]error   // by address, why the others don't
}

// assess makes a report of what the nodes answered. At least one of them has.
func assess(answers []Answer) *Report {
	a := &assessment{answers: answers, byID: map[string]*Answer{}, errs: map[string]error{}}
	a.Shards, a.Others, a.Warnings, a.Notes, a.doubts = []shardReport{}, []nodeReport{}, []string{}, []string{}, map[string]doubt{}
	a.mends = map[string]Mend{}
	for i := range answers {
		answer := &answers[i]
		if answer.Err != nil {
			a.errs[answer.Addr] = answer.Err
			continue
		}
		a.byID[answer.Self().ID] = answer
		if a.base == nil || better(answer, a.base) {
			a.base = answer
		}
	}
	a.SeenBy, a.State, a.Epoch = a.base.Addr, a.base.fields["cluster_state"], a.base.number("cluster_current_epoch")
	a.applied = a.base.number("cluster_group_applied")
	a.Nodes = len(a.base.nodes)
	a.checkState()
	a.checkGroup()
	a.checkSlots()
	a.checkShards()
	a.checkBackups()
	a.checkCertificates()
	a.checkViews()
	a.Health = a.verdict()
	return &a.Report
}

// better reports whether x is the better witness: it sees the cluster as ok, which takes a
// majority, and knows newer decisions.
func better(x, y *Answer) bool {
	state := func(n *Answer) int {
		if n.fields["cluster_state"] == "ok" {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(state(x), state(y)), cmp.Compare(x.number("cluster_group_applied"), y.number("cluster_group_applied")),
		cmp.Compare(x.number("cluster_current_epoch"), y.number("cluster_current_epoch"))) > 0
}

func (a *assessment) warn(format string, args ...any) {
	a.Warnings = append(a.Warnings, fmt.Sprintf(format, args...))
}

// Mend is what to do about a warning: in words, and the command that does it, or shows more. Both
// are empty when time will mend it.
type Mend struct {
	Advice, Command string
	Now             bool // clients are without something until it is done
}

// mend says what to do about what was just warned of.
func (a *assessment) mend(advice, command string, args ...any) {
	a.mends[a.Warnings[len(a.Warnings)-1]] = Mend{Advice: advice, Command: fmt.Sprintf(command, args...)}
}

// Mend says what to do about one of the warnings.
func (r *Report) Mend(warning string) Mend { return r.mends[warning] }

// doubtful is warn about something that is a fault only when it lasts.
func (a *assessment) doubtful(about string, applied int64, format string, args ...any) {
	d := doubt{fmt.Sprintf(format, args...), applied}
	a.doubts[about] = d
	a.Warnings = append(a.Warnings, d.warning)
}

// confirm takes the doubts back that a report of a moment before does not share: while slots move,
// nodes that are asked one after the other tell of different moments. A node that has heard since
// then of what the others knew is no laggard, unless what it makes of that differs.
func (r *Report) confirm(before *Report) {
	for about, d := range r.doubts {
		_, lasts := before.doubts[about]
		if lasts && (d.applied < 0 || d.applied < before.applied || d.applied == r.applied) {
			continue
		}
		delete(r.doubts, about)
		r.Warnings = slices.DeleteFunc(r.Warnings, func(w string) bool { return w == d.warning })
	}
	r.Health = r.verdict()
}

func (r *Report) verdict() string {
	switch {
	case r.State != "ok", !r.served, r.Group != nil && r.Group.Leader == "":
		return Unusable
	case len(r.Warnings) > 0:
		return Degraded
	}
	return Healthy
}

func (a *assessment) checkState() {
	var down []string
	for i := range a.answers {
		if n := &a.answers[i]; n.Err == nil && n.fields["cluster_state"] != "ok" {
			down = append(down, n.Addr)
		}
	}
	if len(down) > 0 {
		a.warn("cluster_state:fail on %s", strings.Join(down, " "))
		a.mend("See what is missing:", "redis-cli --cluster check %s", a.SeenBy)
	}
}

// checkGroup gathers what the members of the group say. There is none before the cluster's slots
// are covered, and none in Redis's.
func (a *assessment) checkGroup() {
	voters := a.base.number("cluster_group_voters")
	if voters < 0 {
		return
	}
	g := &groupReport{Voters: voters, Epoch: a.base.number("cluster_group_epoch"), Term: a.base.number("cluster_group_term"), Answering: []string{}}
	a.Group = g
	leader, leading := "", false
	for i := range a.answers {
		n := &a.answers[i]
		if n.Err != nil || n.fields["cluster_group_id"] != a.base.fields["cluster_group_id"] {
			continue
		}
		if n.votes(a.base) {
			g.Answering = append(g.Answering, n.Addr)
			if silence := n.number("cluster_group_silence_ms"); silence > 0 {
				a.warn("%s: a voter that has just started and promises no leases for %.0f s yet: wait that long before you stop another node or fail over",
					n.Addr, math.Ceil(float64(silence)/1000))
			}
		}
		state := n.fields["cluster_group_state"]
		// The newest term's leader counts, and its own word most.
		term := n.number("cluster_group_term")
		if id := n.fields["cluster_group_leader"]; id != "" && (term > g.Term || leader == "" || state == "leader" && !leading && term == g.Term) {
			leader, leading = id, state == "leader"
		}
		g.Term = max(g.Term, term)
	}
	slices.Sort(g.Answering)
	if leader == "" {
		a.warn("the group of epochs has no leader: leases are not renewed, nobody takes over")
	} else {
		g.Leader = a.name(leader)
	}
	refusing, silent := 0, 0
	for i := range a.answers {
		switch n := &a.answers[i]; {
		case n.refuses():
			refusing++
		case n.Err != nil:
			silent++
		}
	}
	lost := voters - int64(len(g.Answering))
	if refusing > 0 {
		a.warn("%d of %d nodes refuse this user or password: what they know is missing here", refusing, len(a.answers))
		a.mend("Give the password that all nodes take, by REDISCLI_AUTH or --password.", "")
		lost = min(lost, int64(silent))
	}
	if lost > 0 {
		if int64(len(g.Answering)) <= voters/2 {
			a.warn("%d of %d voters of the group lost: no majority is left", lost, voters)
			a.mend("Start the lost nodes. Only if they are lost for good:", "cairn cluster recover %s", a.SeenBy)
			return
		}
		a.warn("%d of %d voters of the group lost: a majority is left", lost, voters)
	}
}

// name is a node's address, or its ID when that is not known.
func (a *assessment) name(id string) string {
	for _, n := range a.base.nodes {
		if n.ID == id && n.addr != "" {
			return n.addr
		}
	}
	return id
}

func (a *assessment) checkSlots() {
	var owned [keys.Slots]bool
	for _, n := range a.base.nodes {
		for _, r := range n.Slots {
			for s := r.First; s <= r.Last; s++ {
				owned[s] = true
			}
		}
	}
	var missing []slotRange
	for s, ok := range owned {
		switch {
		case ok:
			a.Slots++
		case len(missing) > 0 && missing[len(missing)-1].Last == s-1:
			missing[len(missing)-1].Last = s
		default:
			missing = append(missing, slotRange{s, s})
		}
	}
	if len(missing) > 0 {
		a.warn("slots not covered: %s (%d of %d)", rangesText(missing), keys.Slots-a.Slots, keys.Slots)
		a.mend("Give them to the nodes that are left, empty:", "redis-cli --cluster fix %s", a.SeenBy)
	}
}

func (a *assessment) checkShards() {
	placed := map[string]bool{}
	for _, n := range a.base.nodes {
		if n.Primary == "" && len(n.Slots) > 0 {
			a.Shards = append(a.Shards, a.shard(n, placed))
		}
	}
	slices.SortFunc(a.Shards, func(x, y shardReport) int { return x.first - y.first })
	for _, n := range a.base.nodes {
		if !placed[n.ID] {
			other := a.node(n, nil)
			if other.LeaseMS != nil && *other.LeaseMS == 0 {
				other.LeaseMS = nil // nothing to serve
			}
			a.Others = append(a.Others, other)
		}
	}
	slices.SortFunc(a.Others, compareNodes)
	a.warnOfShards()
	a.checkSettings()
	for _, n := range a.Others {
		a.warnOfNode(n)
	}
}

// addressOf is a node's address, or its ID if that is not known.
func (a *assessment) addressOf(id string) string {
	for _, n := range a.base.nodes {
		if n.ID == id && n.addr != "" {
			return n.addr
		}
	}
	return id
}

func compareNodes(x, y nodeReport) int {
	return cmp.Or(strings.Compare(x.Address, y.Address), strings.Compare(x.ID, y.ID))
}

func (a *assessment) shard(primary Line, placed map[string]bool) shardReport {
	s := shardReport{
		Slots: rangesText(primary.Slots), first: primary.Slots[0].First, Primary: a.node(primary, nil),
		Replicas: []nodeReport{}, Open: []openSlot{},
	}
	placed[primary.ID] = true
	for _, r := range primary.Slots {
		s.Count += r.Last - r.First + 1
	}
	answer := a.byID[primary.ID]
	for _, n := range a.base.nodes {
		if n.Primary == primary.ID {
			placed[n.ID] = true
			s.Replicas = append(s.Replicas, a.node(n, answer))
		}
	}
	slices.SortFunc(s.Replicas, compareNodes)
	if answer == nil {
		return s
	}
	s.Open = append(s.Open, answer.Self().Open...)
	for _, m := range answer.moves {
		s.Moves = append(s.Moves, moveReport{
			Slots: m["slot_ranges"], To: a.addressOf(m["target_node"]), State: m["state"], Remaining: max(0, Number(m["remaining_repl_size"])), Message: m["message"],
		})
	}
	if answer.keys >= 0 {
		s.Keys = &answer.keys
		a.Keys += answer.keys
	}
	if lease := s.Primary.LeaseMS; lease == nil || *lease > 0 {
		a.served = true
	}
	return s
}

// node describes a node; primary is what a replica's primary answered, nil if it did not.
func (a *assessment) node(n Line, primary *Answer) nodeReport {
	r := nodeReport{ID: n.ID, Address: n.addr, Role: "primary", Health: "ok"}
	if n.Primary != "" {
		r.Role = "replica"
	}
	answer := a.byID[n.ID]
	if answer != nil {
		r.own(answer)
	} else {
		r.Health, r.Error = "unreachable", a.silence(n)
	}
	if primary != nil {
		r.behind(primary, answer)
	}
	switch {
	case n.is("fail"):
		r.Health = "fail"
	case n.is("fail?"):
		r.Health = "fail?"
	}
	return r
}

// silence says why a node did not answer.
func (a *assessment) silence(n Line) string {
	if n.addr == "" {
		return "its address is not known"
	}
	if err := a.errs[n.addr]; err != nil {
		return err.Error()
	}
	return fmt.Sprintf("another node answers there; if this one's disk is lost: redis-cli --cluster call %s cluster forget %s", a.SeenBy, n.ID)
}

// own takes what the node says of itself.
func (r *nodeReport) own(answer *Answer) {
	if why := answer.fields[refusalField]; why != "" {
		r.Health, r.Refusal = "refuses writes", plainRefusal(why)
	}
	if offset := answer.number("master_repl_offset"); offset >= 0 {
		r.Offset = &offset
	}
	if r.Role == "primary" {
		if lease := answer.number("cluster_lease_ms"); lease >= 0 {
			r.LeaseMS = &lease
		}
		return
	}
	if answer.fields["master_link_status"] != "up" {
		r.Health = "link down"
		if down := answer.number("master_link_down_since_seconds"); down >= 0 {
			r.LagSeconds = &down
		}
	}
	if answer.fields["master_sync_in_progress"] == "1" {
		r.Health = "full sync"
		r.Sync = &syncReport{Read: max(0, answer.number("master_sync_read_bytes")), Total: max(0, answer.number("master_sync_total_bytes"))}
	}
}

// plainRefusal leaves out where in the program the words of an error are from.
func plainRefusal(why string) string {
	return strings.TrimPrefix(strings.ReplaceAll(why, "engine: ", ""), "writes are refused: ")
}

// behind takes how far the primary sees the replica behind itself: both offsets are of one moment
// then. A replica that is not listed there under this address is compared by what it says itself.
func (r *nodeReport) behind(primary, own *Answer) {
	end := primary.number("master_repl_offset")
	acked := int64(-1)
	if s := primary.follower(r.Address); s != nil {
		if s["state"] != "online" && r.Health != "unreachable" {
			r.Health = "full sync"
			return
		}
		acked = Number(s["offset"])
		if lag := Number(s["lag"]); lag >= 0 && r.LagSeconds == nil {
			r.LagSeconds = &lag
		}
	} else if own != nil {
		acked = own.number("slave_repl_offset")
	}
	if end >= 0 && acked >= 0 && r.Sync == nil {
		lag := max(0, end-acked)
		r.LagBytes = &lag
	}
}

// follower is a primary's line on the replica at addr: slave0:ip=…,port=…,state=…,offset=…,lag=…
func (answer *Answer) follower(addr string) map[string]string {
	for _, line := range answer.followers() {
		if net.JoinHostPort(line["ip"], line["port"]) == addr {
			return line
		}
	}
	return nil
}

// followers are a primary's lines on its replicas.
func (answer *Answer) followers() (lines []map[string]string) {
	for i := range answer.number("connected_slaves") {
		line := map[string]string{}
		for part := range strings.SplitSeq(answer.fields["slave"+strconv.FormatInt(i, 10)], ",") {
			name, value, _ := strings.Cut(part, "=")
			line[name] = value
		}
		lines = append(lines, line)
	}
	return lines
}

// checkViews compares the slot owners and roles that the nodes tell.
func (a *assessment) checkViews() {
	want := a.base.view()
	for i := range a.answers {
		if n := &a.answers[i]; n.Err == nil && !n.alone && n.view() != want {
			a.doubtful("view of "+n.Self().ID, n.number("cluster_group_applied"), "%s: does not agree with %s on slots and roles%s",
				n.Addr, a.SeenBy, cmp.Or(unknownTo(n, a.base), unknownTo(a.base, n)))
		}
	}
}

// unknownTo explains a disagreement in which x does not list a node that y lists.
func unknownTo(x, y *Answer) string {
	if len(x.nodes) < 2 || len(y.nodes) < 2 {
		return "" // one of them is new or was reset
	}
	for _, n := range y.nodes {
		if !slices.ContainsFunc(x.nodes, func(known Line) bool { return known.ID == n.ID }) {
			return fmt.Sprintf("; %s does not know %s (a forgotten node is kept out for 60 s, or until CLUSTER MEET)", x.Addr, cmp.Or(n.addr, n.ID))
		}
	}
	return ""
}

func (answer *Answer) view() string {
	lines := make([]string, 0, len(answer.nodes))
	for _, n := range answer.nodes {
		lines = append(lines, n.ID+" "+n.Primary+" "+rangesText(n.Slots))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// Member is a node of a report, wherever that names it.
type Member struct {
	ID, Address, Role, Health string
	// Primary is the ID of the shard's primary, which may be this node; empty without a shard.
	Primary string
	Slots   string // of a primary
}

// Name is the address, or the ID of a node without one.
func (m Member) Name() string { return cmp.Or(m.Address, m.ID) }

// Members are all nodes: those of the shards in the order of their slots, then the others. The nil
// Report has none.
func (r *Report) Members() (all []Member) {
	if r == nil {
		return nil
	}
	for _, s := range r.Shards {
		for _, n := range append([]nodeReport{s.Primary}, s.Replicas...) {
			all = append(all, Member{ID: n.ID, Address: n.Address, Role: n.Role, Health: n.Health, Primary: s.Primary.ID})
		}
		all[len(all)-1-len(s.Replicas)].Slots = s.Slots
	}
	for _, n := range r.Others {
		all = append(all, Member{ID: n.ID, Address: n.Address, Role: n.Role, Health: n.Health})
	}
	return all
}
