package topology

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// nodes.conf uses Redis's format: one line per node as in CLUSTER NODES, with the shard ID after
// the host name, followed by a line of variables. Both are wrapped here:
//
//	<id> <ip>:<port>@<busport>,<hostname>,shard-id=<id> <flags> <primary|-> 0 0 <epoch>
//	    connected <slots>
//	vars currentEpoch <n> lastVoteEpoch <n> [logEpoch <n>] [leaving <ranges>] [dropped 1] [lost 1]
//	    [quarantined 1] [boot <id>] [marksEpoch <n>] [peerFormat <n>] [peersIdentify 1]
//	    [tracked 1] [behind 1] [minOffset <n> minOffsetEpoch <n> minLogEpoch <n>]
//	    [logTerm <replication ID>] [missingEpoch <n>]
//
// lastVoteEpoch is the epoch of the last primary that this node has promised to reject. logEpoch is
// the epoch of the primary whose log this node's log continues. leaving lists the slots that this
// node may have migrated away (see cluster/migrate). dropped means that the Raft group has removed
// this node (CLUSTER FORGET). See data_loss.go for lost, quarantine.go for quarantined, and
// unclean_restart.go for boot and tracked. peerFormat is the newest data format that all
// other nodes are known to read, which a node that is down cannot report again after a restart.
// Likewise, peersIdentify means that all of them support CAIRN.IDENTIFY.
// See currency.go for behind and the minimum offset, and data_loss.go for the last two.
//
// Later SETSLOT marks may be appended after the vars line, one per line, each optionally followed
// by a new marksEpoch (see marks.go):
//
//	[<slot>->-<id>]   MIGRATING
//	[<slot>-<-<id>]   IMPORTING
//	[<slot>]          STABLE
//
// The file does not record which nodes have failed. A node detects that again after it starts.

// Conf serializes the table as nodes.conf.
func (t *Table) Conf() []byte {
	var b bytes.Buffer
	for _, n := range t.Nodes() {
		flags, primary := "master", "-"
		if n.Primary != "" {
			flags, primary = "slave", string(n.Primary)
		}
		if n.Myself {
			flags = "myself," + flags
		}
		tlsPort := ""
		if n.TLSPort != 0 {
			tlsPort = ",tls-port=" + strconv.Itoa(n.TLSPort)
		}
		fmt.Fprintf(&b, "%s %s:%d@%d,%s%s,shard-id=%s %s %s 0 0 %d connected", n.ID, n.IP, n.Port, n.BusPort, n.Hostname, tlsPort, n.ShardID, flags, primary, n.Epoch)
		for _, r := range n.Slots {
			b.WriteString(" " + r.String())
		}
		if n.Myself {
			for _, mark := range formatMarks(t.migrating, t.importing) {
				b.WriteString(" " + mark)
			}
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "vars currentEpoch %d lastVoteEpoch %d", t.currentEpoch, t.promised)
	if t.logEpoch != 0 {
		fmt.Fprintf(&b, " logEpoch %d", t.logEpoch)
	}
	for i, r := range t.leaving.Ranges() {
		b.WriteString([]string{" leaving ", ","}[min(i, 1)] + r.String())
	}
	if t.dropped {
		b.WriteString(" dropped 1")
	}
	if t.me().Lost {
		b.WriteString(" lost 1")
	}
	if t.set.ReplicationAcks == 0 && !t.Unclean() {
		b.WriteString(" tracked 1")
	}
	if t.behind {
		b.WriteString(" behind 1")
	}
	if m := t.minOffset; m.offset != 0 {
		fmt.Fprintf(&b, " minOffset %d minOffsetEpoch %d minLogEpoch %d", m.offset, m.epoch, m.logEpoch)
	}
	if t.logTerm != "" {
		b.WriteString(" logTerm " + t.logTerm)
	}
	if t.missingEpoch != 0 {
		fmt.Fprintf(&b, " missingEpoch %d", t.missingEpoch)
	}
	if t.quarantined {
		b.WriteString(" quarantined 1")
	}
	if boot := t.savedBoot(); boot != "" {
		b.WriteString(" boot " + boot)
	}
	if t.marksEpoch != 0 && len(t.migrating)+len(t.importing) > 0 {
		fmt.Fprintf(&b, " marksEpoch %d", t.marksEpoch)
	}
	if format := t.peerFormat(); format > 1 {
		fmt.Fprintf(&b, " peerFormat %d", format)
	}
	if t.peersIdentify() {
		b.WriteString(" peersIdentify 1")
	}
	b.WriteByte('\n')
	return b.Bytes()
}

// peersIdentify reports whether there are other nodes, and all of them support CAIRN.IDENTIFY.
func (t *Table) peersIdentify() bool {
	for id, p := range t.peers {
		if id != t.self && !p.Identifies {
			return false
		}
	}
	return len(t.peers) > 1
}

// peerFormat returns the lowest MaxFormat of the other nodes, or 0 if there are none.
func (t *Table) peerFormat() (format uint8) {
	first := true
	for id, p := range t.peers {
		if id != t.self && (first || p.MaxFormat < format) {
			format, first = p.MaxFormat, false
		}
	}
	return format
}

// Marks returns the slots marked by SETSLOT, formatted as in CLUSTER NODES.
func (t *Table) Marks() []string { return formatMarks(t.marked(false), t.marked(true)) }

func formatMarks(migrating, importing map[uint16]slotmap.NodeID) []string {
	var out []string
	for _, slot := range slices.Sorted(maps.Keys(migrating)) {
		out = append(out, fmt.Sprintf("[%d->-%s]", slot, migrating[slot]))
	}
	for _, slot := range slices.Sorted(maps.Keys(importing)) {
		out = append(out, fmt.Sprintf("[%d-<-%s]", slot, importing[slot]))
	}
	return out
}

// Saved is the parsed content of nodes.conf.
type Saved struct {
	self                 slotmap.NodeID
	records              []Record
	currentEpoch         uint64
	promised, logEpoch   uint64
	logTerm              string
	missingEpoch         uint64
	tracked, behind      bool
	minOffset            minOffset
	quarantined          bool
	leaving              slotmap.Set
	boot                 string
	dropped, lost        bool
	migrating, importing map[uint16]slotmap.NodeID
	marksEpoch           uint64
	peerFormat           uint64
	peersIdentify        bool
	complete             bool // the vars line has been read; marks may follow
}

// Empty reports whether the file described no node.
func (s *Saved) Empty() bool { return s.self == "" }

// Replica reports whether this node was a replica.
func (s *Saved) Replica() bool {
	return slices.ContainsFunc(s.records, func(r Record) bool { return r.ID == s.self && r.Primary != "" })
}

var errConf = errors.New("not a nodes.conf line")

// maxConfLine limits the line length. It allows 8192 ranges of up to 11 bytes and as many marks of
// up to 52 bytes.
const maxConfLine = 1 << 20

// ParseConf parses a nodes.conf written by Conf or by Redis. An empty file yields an empty result.
func ParseConf(text io.Reader) (*Saved, error) {
	s := &Saved{migrating: make(map[uint16]slotmap.NodeID), importing: make(map[uint16]slotmap.NodeID)}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxConfLine)
	n := 0
	for lines.Scan() {
		n++
		words := strings.Fields(lines.Text())
		if len(words) == 0 {
			continue
		}
		if s.complete {
			if !s.applyMark(words[0]) {
				break
			}
			if stamp, err := strconv.ParseUint(words[len(words)-1], 10, 64); err == nil {
				s.marksEpoch = max(s.marksEpoch, stamp)
			}
			continue
		}
		if err := s.line(words); err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if len(s.records) > MaxNodes {
			return nil, fmt.Errorf("line %d: more than %d nodes", n, MaxNodes)
		}
	}
	if err := lines.Err(); err != nil && !s.complete {
		return nil, err
	}
	if n > 0 && s.self == "" {
		return nil, errors.New("no line has the flag myself")
	}
	return s, nil
}

func (s *Saved) line(words []string) error {
	if words[0] == "vars" {
		s.complete = true
		return s.vars(words[1:])
	}
	if len(words) < 8 {
		return errConf
	}
	id, ok := slotmap.ParseNodeID(words[0])
	if !ok {
		return fmt.Errorf("invalid node ID %q", words[0])
	}
	r := Record{ID: id}
	if err := r.parseAddress(words[1]); err != nil {
		return err
	}
	var err error
	if r.Epoch, err = strconv.ParseUint(words[6], 10, 64); err != nil {
		return fmt.Errorf("invalid epoch %q", words[6])
	}
	flags := strings.Split(words[2], ",")
	if slices.Contains(flags, "handshake") || slices.Contains(flags, "noaddr") {
		return nil
	}
	if slices.Contains(flags, "myself") {
		s.self = id
	}
	if slices.Contains(flags, "slave") {
		r.Primary, _ = slotmap.ParseNodeID(words[3])
	}
	set := new(slotmap.Set)
	for _, word := range words[8:] {
		if err := s.slots(word, set); err != nil {
			return err
		}
	}
	r.Slots = set.Ranges()
	s.records = append(s.records, r)
	return nil
}

// vars reads the vars line. It skips unknown names, which a later release may have written.
func (s *Saved) vars(words []string) (err error) {
	numbers := map[string]*uint64{
		"currentEpoch": &s.currentEpoch, "lastVoteEpoch": &s.promised, "logEpoch": &s.logEpoch, "marksEpoch": &s.marksEpoch,
		"minOffset": &s.minOffset.offset, "minOffsetEpoch": &s.minOffset.epoch, "minLogEpoch": &s.minOffset.logEpoch,
		"missingEpoch": &s.missingEpoch, "peerFormat": &s.peerFormat,
	}
	flags := map[string]*bool{
		"tracked": &s.tracked, "behind": &s.behind, "quarantined": &s.quarantined, "dropped": &s.dropped, "lost": &s.lost,
		"peersIdentify": &s.peersIdentify,
	}
	for i := 0; i+1 < len(words); i += 2 {
		switch name, value := words[i], words[i+1]; {
		case numbers[name] != nil:
			if *numbers[name], err = strconv.ParseUint(value, 10, 64); err != nil {
				return fmt.Errorf("invalid epoch %q", value)
			}
		case flags[name] != nil:
			*flags[name] = value == "1"
		case name == "boot":
			s.boot = value
		case name == "logTerm":
			s.logTerm = value
		case name == "awaitedRevision": // the form of behind in 1.0.0-rc.1
			s.behind = true
		case name == "leaving":
			for word := range strings.SplitSeq(value, ",") {
				r, ok := slotmap.ParseRange(word)
				if !ok {
					return fmt.Errorf("invalid slot range %q", word)
				}
				s.leaving.AddRange(r)
			}
		}
	}
	return nil
}

// parseAddress reads ip:port@busport[,hostname[,name=value…]].
func (r *Record) parseAddress(word string) error {
	fields := strings.Split(word, ",")
	addr, bus, hasBus := strings.Cut(fields[0], "@")
	colon := strings.LastIndexByte(addr, ':')
	if colon < 0 || !printable([]byte(addr)) {
		return fmt.Errorf("invalid address %q", word)
	}
	port, err := strconv.ParseUint(addr[colon+1:], 10, 16)
	if err != nil {
		return fmt.Errorf("invalid address %q", word)
	}
	r.IP, r.Port, r.BusPort = addr[:colon], int(port), int(port)+BusPortOffset
	if hasBus {
		cport, err := strconv.ParseUint(bus, 10, 16)
		if err != nil {
			return fmt.Errorf("invalid address %q", word)
		}
		r.BusPort = int(cport)
	}
	if len(fields) > 1 {
		r.Hostname = fields[1]
	}
	for _, aux := range fields[min(2, len(fields)):] {
		if value, ok := strings.CutPrefix(aux, "shard-id="); ok {
			r.Shard, _ = slotmap.ParseNodeID(value)
		}
		if value, ok := strings.CutPrefix(aux, "tls-port="); ok {
			port, _ := strconv.ParseUint(value, 10, 16)
			r.TLSPort = int(port)
		}
	}
	return nil
}

// slots reads n, a-b, [n->-id] or [n-<-id].
func (s *Saved) slots(word string, set *slotmap.Set) error {
	if !strings.HasPrefix(word, "[") {
		r, ok := slotmap.ParseRange(word)
		if !ok {
			return fmt.Errorf("invalid slot %q", word)
		}
		set.AddRange(r)
		return nil
	}
	for sep, marks := range map[string]map[uint16]slotmap.NodeID{"->-": s.migrating, "-<-": s.importing} {
		if slot, id, ok := strings.Cut(strings.Trim(word, "[]"), sep); ok {
			r, okSlot := slotmap.ParseRange(slot)
			other, okID := slotmap.ParseNodeID(id)
			if okSlot && okID && r.Len() == 1 {
				marks[r.First] = other
				return nil
			}
		}
	}
	return fmt.Errorf("invalid slot %q", word)
}

// MigratingLine returns the line that marks a slot as MIGRATING.
func MigratingLine(slot uint16, to slotmap.NodeID) string {
	return fmt.Sprintf("[%d->-%s]\n", slot, to)
}

// ImportingLine returns the line that marks a slot as IMPORTING.
func ImportingLine(slot uint16, from slotmap.NodeID) string {
	return fmt.Sprintf("[%d-<-%s]\n", slot, from)
}

// StableLine returns the line that clears a slot's marks.
func StableLine(slot uint16) string { return fmt.Sprintf("[%d]\n", slot) }

// applyMark applies a line that follows the vars line. It returns false if the line is torn.
func (s *Saved) applyMark(line string) (ok bool) {
	if !strings.HasPrefix(line, "[") || !strings.HasSuffix(line, "]") {
		return false
	}
	if r, stable := slotmap.ParseRange(strings.Trim(line, "[]")); stable {
		delete(s.migrating, r.First)
		delete(s.importing, r.First)
		return r.Len() == 1
	}
	return s.slots(line, nil) == nil
}
