package admin

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
)

// Values of Report.Health.
const (
	Healthy  = "healthy"
	Degraded = "degraded" // serving requests, but with warnings
	Unusable = "unusable"
)

// States of an open slot, on the source and on the target.
const (
	migrating = "migrating"
	importing = "importing"
)

// Report is the status of a cluster. Values that could not be determined are omitted.
type Report struct {
	Health string       `json:"health"`
	State  string       `json:"cluster_state"`
	SeenBy string       `json:"seen_by"` // the node whose CLUSTER NODES is shown
	Nodes  int          `json:"nodes"`
	Slots  int          `json:"slots_covered"`
	Keys   int64        `json:"keys"`
	Epoch  int64        `json:"current_epoch"`
	Group  *groupReport `json:"group,omitempty"`
	// ID identifies the cluster once it has a Raft group.
	ID string `json:"cluster_id,omitempty"`
	// Zones is set if a node that responds has an availability-zone.
	Zones []domainReport `json:"zones,omitempty"`
	// Hosts is set if the nodes that respond are on several hosts, or one has a cluster-host-label.
	Hosts []domainReport `json:"hosts,omitempty"`
	// BackupLagMS is the largest backup lag of any shard. Lost shards are not included, so only a
	// listing of the backup storage shows which points in time can be restored.
	BackupLagMS *int64             `json:"backup_lag_ms,omitempty"`
	Certificate *certificateReport `json:"first_certificate_expiry,omitempty"`
	Unserved    *Unserved          `json:"unserved,omitempty"`
	Versions    []Version          `json:"versions,omitempty"`
	Disk        *DiskUsage         `json:"disk,omitempty"` // of all nodes that respond, including replicas
	Standalone  bool               `json:"standalone,omitempty"`
	// Differences lists the directives that differ between nodes. Only Status fills it in.
	Differences []Setting     `json:"settings_that_differ,omitempty"`
	Shards      []shardReport `json:"shards"`
	Others      []nodeReport  `json:"nodes_without_slots"`
	Warnings    []string      `json:"warnings"`
	Notes       []string      `json:"notes"` // informational; possibly intended
	// Rollbacks lists the nodes that have discarded writes.
	Rollbacks []rollbackReport `json:"rollbacks,omitempty"`

	served   bool              // at least one primary serves its slots
	compared int               // the number of nodes that Differences covers
	remedies map[string]Remedy // by warning
	applied  int64             // the last applied Raft index in the view shown; -1 if unknown
	// storageWarnings are the warnings about disk faults and differing replicas.
	storageWarnings []string
	// tentative holds, by subject, warnings that may only be caused by querying the nodes at
	// slightly different times.
	tentative map[string]tentativeWarning
}

// tentativeWarning is a warning that counts only if it persists.
type tentativeWarning struct {
	warning string
	applied int64 // the node's last applied Raft index; -1 if irrelevant
}

// groupReport describes the Raft group, which decides which nodes are primaries.
type groupReport struct {
	Leader    string   `json:"leader"` // address or ID; empty if there is no leader
	Term      int64    `json:"term"`
	Epoch     int64    `json:"epoch"`
	Voters    int64    `json:"voters"`
	Answering []string `json:"voters_answering"` // addresses
}

type shardReport struct {
	Slots    string        `json:"slots"`
	Count    int           `json:"slot_count"`
	Keys     *int64        `json:"keys,omitempty"`
	Primary  nodeReport    `json:"primary"`
	Replicas []nodeReport  `json:"replicas"`
	Open     []openSlot    `json:"open_slots"`
	Moves    []moveReport  `json:"migrations,omitempty"`
	Damage   *damageReport `json:"damage,omitempty"`

	first   int
	Waiting *waitReport `json:"waiting,omitempty"`
}

func (s *shardReport) members() []nodeReport { return append([]nodeReport{s.Primary}, s.Replicas...) }

func (r *Report) allNodes() (all []nodeReport) {
	for _, s := range r.Shards {
		all = append(all, s.members()...)
	}
	return append(all, r.Others...)
}

// moveReport describes a running slot migration.
type moveReport struct {
	Slots     string `json:"slots"`
	To        string `json:"to"` // address or ID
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
	// Health is "ok", "fail?", "fail", "unreachable", "link down", "full sync" or "refuses writes".
	Health   string `json:"health"`
	Refusal  string `json:"writes_refused,omitempty"` // the reason
	Error    string `json:"error,omitempty"`
	Offset   *int64 `json:"offset,omitempty"`
	LagBytes *int64 `json:"lag_bytes,omitempty"`
	// LagSeconds is the time since the last acknowledgement, or since the link went down.
	LagSeconds *int64      `json:"lag_seconds,omitempty"`
	LeaseMS    *int64      `json:"lease_ms,omitempty"`
	Sync       *syncReport `json:"full_sync,omitempty"`
	Version    string      `json:"version,omitempty"`
	Disk       *DiskUsage  `json:"disk,omitempty"`
	// Storage is the node's engine_health, unless that is "ok".
	Storage string         `json:"engine_health,omitempty"`
	Details *storageReport `json:"storage,omitempty"`
	// DownSeconds is how long the other nodes have had no response from an unreachable node.
	DownSeconds *int64 `json:"down_seconds,omitempty"`
	// PromotionBlocked is a replica's cluster_promotion_blocked.
	PromotionBlocked string `json:"promotion_blocked,omitempty"`

	noData bool // the replica has no complete copy of its shard
}

type syncReport struct {
	Read  int64 `json:"read_bytes"`
	Total int64 `json:"total_bytes"` // 0 if not yet known
}

// slotRange is an inclusive range of slots.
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

// BriefSlots shortens a list of slot ranges for use in a sentence. After a rebalance, a shard can
// have hundreds of ranges.
func BriefSlots(list string) string {
	const shown = 3
	ranges := strings.Fields(list)
	if len(ranges) <= 2*shown {
		return list
	}
	return fmt.Sprintf("%s and %d more ranges", strings.Join(ranges[:shown], " "), len(ranges)-shown)
}

// assessment is a report under construction.
type assessment struct {
	Report
	answers []NodeState
	base    *NodeState            // the node whose view of the cluster is shown
	byID    map[string]*NodeState // the nodes that responded
	errs    map[string]error      // errors of the other nodes, by address
}

// assess builds a report from the nodes' states. At least one node must have responded.
func assess(answers []NodeState) *Report {
	a := &assessment{answers: answers, byID: map[string]*NodeState{}, errs: map[string]error{}}
	a.Shards, a.Others, a.Warnings, a.Notes, a.tentative = []shardReport{}, []nodeReport{}, []string{}, []string{}, map[string]tentativeWarning{}
	a.remedies = map[string]Remedy{}
	for i := range answers {
		answer := &answers[i]
		if answer.Err != nil {
			a.errs[answer.Addr] = answer.Err
			continue
		}
		a.byID[answer.Self().ID] = answer
		if a.base == nil || moreAuthoritative(answer, a.base) {
			a.base = answer
		}
	}
	a.SeenBy, a.State, a.Epoch = a.base.Addr, a.base.fields["cluster_state"], a.base.number("cluster_current_epoch")
	a.applied = a.base.number("cluster_group_applied")
	a.Nodes, a.Standalone = len(a.base.nodes), a.base.standalone
	a.ID = a.base.fields["cluster_id"]
	a.checkExcluded()
	a.checkState()
	a.checkGroup()
	a.checkSlots()
	a.checkShards()
	a.checkDomains()
	a.checkStorage()
	a.checkStrayKeys()
	a.checkQuarantine()
	a.checkRollbacks()
	a.checkBackups()
	a.checkCertificates()
	a.checkSecretFiles()
	a.noteOpenBus()
	a.checkViews()
	a.checkNodes()
	a.checkUnserved()
	a.Health = a.verdict()
	return &a.Report
}

// moreAuthoritative reports whether x has a more authoritative view than y. It prefers
// the later generation, then cluster_state:ok, which requires a majority, then the higher applied
// Raft index, then the higher epoch.
func moreAuthoritative(x, y *NodeState) bool {
	state := func(n *NodeState) int {
		if n.fields["cluster_state"] == "ok" {
			return 1
		}
		return 0
	}
	generation := func(n *NodeState) int64 { return max(0, n.number("cluster_group_generation")) }
	return cmp.Or(cmp.Compare(generation(x), generation(y)), cmp.Compare(state(x), state(y)),
		cmp.Compare(x.number("cluster_group_applied"), y.number("cluster_group_applied")),
		cmp.Compare(x.number("cluster_current_epoch"), y.number("cluster_current_epoch"))) > 0
}

func (a *assessment) warn(format string, args ...any) {
	a.Warnings = append(a.Warnings, fmt.Sprintf(format, args...))
}

// Remedy is the recommended response to a warning: advice, and a command that fixes or diagnoses
// the problem. Both are empty if the problem resolves itself.
type Remedy struct {
	Advice, Command string
	Afterward       string // further steps after the command
	Urgent          bool   // clients are affected until it is fixed
}

// suggest attaches a remedy to the most recent warning.
func (a *assessment) suggest(advice, command string, args ...any) {
	a.remedies[a.Warnings[len(a.Warnings)-1]] = Remedy{Advice: advice, Command: fmt.Sprintf(command, args...)}
}

// Remedy returns the remedy for one of the report's warnings.
func (r *Report) Remedy(warning string) Remedy { return r.remedies[warning] }

// warnTentatively adds a warning that counts only if it persists; see confirm.
func (a *assessment) warnTentatively(about string, applied int64, format string, args ...any) {
	d := tentativeWarning{fmt.Sprintf(format, args...), applied}
	a.tentative[about] = d
	a.Warnings = append(a.Warnings, d.warning)
}

// confirm withdraws the tentative warnings that are not also in the previous report. While slots
// migrate, nodes queried in sequence report different points in time. A node that has since caught
// up with the previous report is not lagging, unless its view differs at the same Raft index.
func (r *Report) confirm(before *Report) {
	for about, d := range r.tentative {
		_, lasts := before.tentative[about]
		if lasts && (d.applied < 0 || d.applied < before.applied || d.applied == r.applied) {
			continue
		}
		delete(r.tentative, about)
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
		a.suggest("To find the cause:", "redis-cli --cluster check %s", a.SeenBy)
	}
}

// checkGroup summarizes the Raft group as its members report it. There is no Raft group before all
// slots are assigned, or in a Redis cluster.
func (a *assessment) checkGroup() {
	voters := a.base.number("cluster_group_voters")
	if voters < 0 || a.base.fields["cluster_excluded"] == "superseded" { // must not suggest a recovery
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
		if n.Votes(a.base) {
			g.Answering = append(g.Answering, n.Addr)
			if silence := n.number("cluster_group_silence_ms"); silence > 0 {
				a.warn("%s: this voter has just restarted and grants no leases for another %.0f s: wait before you stop another node or fail over",
					n.Addr, math.Ceil(float64(silence)/1000))
			}
		}
		state := n.fields["cluster_group_state"]
		// Prefer the leader of the newest term, and the leader's own report above all.
		term := n.number("cluster_group_term")
		if id := n.fields["cluster_group_leader"]; id != "" && (term > g.Term || leader == "" || state == "leader" && !leading && term == g.Term) {
			leader, leading = id, state == "leader"
		}
		g.Term = max(g.Term, term)
	}
	slices.Sort(g.Answering)
	if leader == "" {
		a.warn("the Raft group has no leader: failover and slot migration are not possible")
	} else {
		g.Leader = a.name(leader)
	}
	a.checkVoters()
}

// checkVoters warns if the Raft group tolerates fewer failures than it should.
func (a *assessment) checkVoters() {
	g, voters := a.Group, a.Group.Voters
	refusing, silent := 0, 0
	for i := range a.answers {
		switch n := &a.answers[i]; {
		case n.authFailed():
			refusing++
		case n.Err != nil:
			silent++
		}
	}
	lost := voters - int64(len(g.Answering))
	if refusing > 0 {
		a.warn("%d of %d nodes reject this user or password: this report is incomplete", refusing, len(a.answers))
		a.suggest("Pass the password that all nodes accept, with REDISCLI_AUTH or --password-file.", "")
		lost = min(lost, int64(silent))
	}
	if lost > 0 {
		if int64(len(g.Answering)) <= voters/2 {
			a.warn("%d of %d voters of the Raft group lost: no quorum", lost, voters)
			a.suggest("Start the lost nodes. Only if they are permanently lost:", "cairn cluster recover %s", a.SeenBy)
			return
		}
		a.warn("%d of %d voters of the Raft group lost: a quorum remains", lost, voters)
	} else if voters == 2 && len(a.byID) > 2 {
		a.warn("the Raft group has yet to add its third voter: wait before you stop a node")
	}
}

// name returns a node's address, or its ID if the address is unknown.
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
		a.suggest("Assign them, without their data, to the remaining nodes:", "redis-cli --cluster fix %s", a.SeenBy)
	}
}

func (a *assessment) checkShards() {
	listed := map[string]bool{}
	for _, n := range a.base.nodes {
		if n.Primary == "" && len(n.Slots) > 0 {
			a.Shards = append(a.Shards, a.shard(n, listed))
		}
	}
	slices.SortFunc(a.Shards, func(x, y shardReport) int { return x.first - y.first })
	for _, n := range a.base.nodes {
		if !listed[n.ID] {
			other := a.node(n, nil)
			if other.LeaseMS != nil && *other.LeaseMS == 0 {
				other.LeaseMS = nil // it has no slots, so it needs no lease
			}
			a.Others = append(a.Others, other)
		}
	}
	slices.SortFunc(a.Others, compareNodes)
	a.warnAboutShards()
	a.checkSettings()
	for _, n := range a.Others {
		a.warnAboutNode(n)
	}
}

// addressOf returns a node's address, or its ID if the address is unknown.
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

func (a *assessment) shard(primary NodeEntry, listed map[string]bool) shardReport {
	s := shardReport{
		Slots: rangesText(primary.Slots), first: primary.Slots[0].First, Primary: a.node(primary, nil),
		Replicas: []nodeReport{}, Open: []openSlot{},
	}
	listed[primary.ID] = true
	for _, r := range primary.Slots {
		s.Count += r.Last - r.First + 1
	}
	answer := a.byID[primary.ID]
	for _, n := range a.base.nodes {
		if n.Primary == primary.ID {
			listed[n.ID] = true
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
		served := max(answer.keys-answer.stray.keys, 0)
		s.Keys = &served
		a.Keys += served
	}
	if lease := s.Primary.LeaseMS; lease == nil || *lease > 0 {
		a.served = true
	}
	return s
}

// node describes a node. For a replica, primary is its primary's state, or nil if that did not
// respond.
func (a *assessment) node(n NodeEntry, primary *NodeState) nodeReport {
	r := nodeReport{ID: n.ID, Address: n.addr, Role: "primary", Health: "ok"}
	if n.Primary != "" {
		r.Role = "replica"
	}
	answer := a.byID[n.ID]
	if answer != nil {
		r.addOwnState(answer)
	} else {
		r.Health, r.Error, r.DownSeconds = "unreachable", a.unreachableReason(n), a.downSeconds(n.ID)
	}
	if primary != nil {
		r.addLag(primary, answer)
	}
	switch {
	case n.is("fail"):
		r.Health = "fail"
	case n.is("fail?"):
		r.Health = "fail?"
	}
	return r
}

// unreachableReason explains why a node did not respond.
func (a *assessment) unreachableReason(n NodeEntry) string {
	if n.addr == "" {
		return "its address is unknown"
	}
	if err := a.errs[n.addr]; err != nil {
		return err.Error()
	}
	return fmt.Sprintf("another node responds at this address; if this node's disk is lost: cairn cluster replace %s %s", a.SeenBy, n.addr)
}

// addOwnState fills in the fields that the node reports about itself.
func (n *nodeReport) addOwnState(answer *NodeState) {
	n.Version, n.Disk = answer.fields["cairn_version"], answer.Disk()
	n.Storage, n.Details = answer.storageProblem(), answer.storage()
	if why := answer.fields[writeRejectionField]; why != "" {
		n.Health, n.Refusal = "refuses writes", trimRejectionReason(why)
	} else if answer.number("maxdisk_rejecting") > 0 {
		n.Health, n.Refusal = "refuses writes", fmt.Sprintf("%s (%s)", maxDiskReason, human.Bytes(answer.number("maxdisk")))
	}
	if offset := answer.number("master_repl_offset"); offset >= 0 {
		n.Offset = &offset
	}
	if n.Role == "primary" {
		if lease := answer.number("cluster_lease_ms"); lease >= 0 {
			n.LeaseMS = &lease
		} else if answer.number("cluster_data_lost") > 0 { // a single node has no Raft group
			n.LeaseMS = new(int64)
		}
		return
	}
	n.PromotionBlocked, n.noData = answer.fields["cluster_promotion_blocked"], answer.Member().NoData
	if answer.fields["master_link_status"] != "up" {
		n.Health = "link down"
		if down := answer.number("master_link_down_since_seconds"); down >= 0 {
			n.LagSeconds = &down
		}
	}
	if answer.fields["master_sync_in_progress"] == "1" {
		n.Health = "full sync"
		n.Sync = &syncReport{Read: max(0, answer.number("master_sync_read_bytes")), Total: max(0, answer.number("master_sync_total_bytes"))}
	}
}

// trimRejectionReason strips the internal prefixes from the reason for rejecting writes.
func trimRejectionReason(why string) string {
	return strings.TrimPrefix(strings.ReplaceAll(why, "engine: ", ""), "writes are refused: ")
}

// addLag fills in the replica's lag as its primary sees it, so that both offsets are from the same
// instant. If the primary does not list the replica under this address, the replica's own offset is
// used.
func (n *nodeReport) addLag(primary, own *NodeState) {
	end := primary.number("master_repl_offset")
	acked := int64(-1)
	if s := primary.follower(n.Address); s != nil {
		if s["state"] != "online" && n.Health != "unreachable" {
			n.Health = "full sync"
			return
		}
		acked = Number(s["offset"])
		if lag := Number(s["lag"]); lag >= 0 && n.LagSeconds == nil {
			n.LagSeconds = &lag
		}
	} else if own != nil {
		acked = own.number("slave_repl_offset")
	}
	if end >= 0 && acked >= 0 && n.Sync == nil {
		lag := max(0, end-acked)
		n.LagBytes = &lag
	}
}

// follower returns a primary's INFO entry for the replica at addr:
// slave0:ip=…,port=…,state=…,offset=…,lag=…
func (answer *NodeState) follower(addr string) map[string]string {
	for _, line := range answer.followers() {
		if net.JoinHostPort(line["ip"], line["port"]) == addr {
			return line
		}
	}
	return nil
}

// followers returns a primary's INFO entries for its replicas.
func (answer *NodeState) followers() (lines []map[string]string) {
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

// checkViews checks that the nodes agree on slot owners and roles.
func (a *assessment) checkViews() {
	want := a.base.view()
	for i := range a.answers {
		if n := &a.answers[i]; n.Err == nil && !n.standalone && n.view() != want {
			a.warnTentatively("view of "+n.Self().ID, n.number("cluster_group_applied"), "%s: does not agree with %s on slots and roles%s",
				n.Addr, a.SeenBy, cmp.Or(unknownTo(n, a.base), unknownTo(a.base, n)))
		}
	}
}

// unknownTo explains a disagreement in which x does not list a node that y lists.
func unknownTo(x, y *NodeState) string {
	if len(x.nodes) < 2 || len(y.nodes) < 2 {
		return "" // one of them is new or was reset
	}
	for _, n := range y.nodes {
		if !slices.ContainsFunc(x.nodes, func(known NodeEntry) bool { return known.ID == n.ID }) {
			return fmt.Sprintf("; %s does not know %s (a forgotten node is banned for 60 s, or until CLUSTER MEET)", x.Addr, cmp.Or(n.addr, n.ID))
		}
	}
	return ""
}

func (answer *NodeState) view() string {
	lines := make([]string, 0, len(answer.nodes))
	for _, n := range answer.nodes {
		lines = append(lines, n.ID+" "+n.Primary+" "+rangesText(n.Slots))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// Member describes a node of a report, whether or not it belongs to a shard.
type Member struct {
	ID, Address, Role, Health string
	// Primary is the ID of the shard's primary, which may be this node; empty without a shard.
	Primary string
	Slots   string // set for a primary
}

// Name returns the address, or the ID if the node has no address.
func (m Member) Name() string { return cmp.Or(m.Address, m.ID) }

// Members returns all nodes: the shards' members in slot order, then the others. It returns nil for
// a nil Report.
func (r *Report) Members() (all []Member) {
	if r == nil {
		return nil
	}
	for _, s := range r.Shards {
		for _, n := range s.members() {
			all = append(all, Member{ID: n.ID, Address: n.Address, Role: n.Role, Health: n.Health, Primary: s.Primary.ID})
		}
		all[len(all)-1-len(s.Replicas)].Slots = s.Slots
	}
	for _, n := range r.Others {
		all = append(all, Member{ID: n.ID, Address: n.Address, Role: n.Role, Health: n.Health})
	}
	return all
}
