package replication

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// Command is the command with which a replica requests the replication stream. HandleSync takes its
// arguments.
const Command = "CAIRN.SYNC"

const (
	// protocolVersion is the newest protocol version that this node supports. Store files and log
	// records are sent in their on-disk format, which capFormat negotiates.
	protocolVersion = 4
	greeting        = "+CAIRN 4"
	// maxTerms is the number of recent terms that a node sends. If the common point is older, a
	// full sync is required.
	maxTerms = 256
	maxID    = 64
	maxAddr  = 255
	idLen    = 40 // length of a replication ID
	capS2    = "s2"
	// capMessages indicates that the replica accepts message frames.
	capMessages = "messages"
	// capFormat precedes the newest data format that the replica reads.
	capFormat = "format="
	// capShard precedes the ID of the shard whose data the replica expects.
	capShard = "shard="
	// capRanges requests modeRanges.
	capRanges = "ranges"
	// baseCaps are implied. They are sent because a primary of 1.0.0-rc.1 checks for them.
	baseCaps = "functions,digest"
	// copyPort replaces the port on the second connection of a repair.
	copyPort = "copy"
)

var errHello = errors.New("malformed " + Command)

// position describes the extent and term history of a node's log.
type position struct {
	start engine.Offset // oldest retained offset
	end   engine.Offset
	link  uint32 // checksum of the record that ends at end
	terms []wal.Term
}

// hello is the replica's handshake request.
type hello struct {
	nodeID string
	port   int
	addr   string
	shard  string // empty if any data will do
	s2     bool
	// messages indicates that the replica wants the messages sent alongside the log.
	messages bool
	// maxFormat is the newest data format that the replica reads.
	maxFormat int
	full      bool
	ranges    bool
	// copyOnly indicates that the connection only fetches a copy for a repair. It implies full.
	copyOnly bool
	position
}

func (h *hello) args() []string {
	full, caps := "0", []string{baseCaps, capFormat + strconv.Itoa(h.maxFormat)}
	if h.full {
		full = "1"
	}
	if h.s2 {
		caps = append(caps, capS2)
	}
	if h.messages {
		caps = append(caps, capMessages)
	}
	if h.ranges {
		caps = append(caps, capRanges)
	}
	if h.shard != "" {
		caps = append(caps, capShard+h.shard)
	}
	port := strconv.Itoa(h.port)
	if h.copyOnly {
		port = copyPort
	}
	return []string{
		Command, strconv.Itoa(protocolVersion), h.nodeID, port, h.addr, strings.Join(caps, ","),
		strconv.FormatUint(h.end, 10), strconv.FormatUint(uint64(h.link), 10), full, formatTerms(h.terms),
	}
}

// parseHello parses the arguments of Command, excluding its name.
func parseHello(args [][]byte) (hello, error) {
	var h hello
	if len(args) != 9 {
		return h, fmt.Errorf("wrong number of arguments for '%s' command", strings.ToLower(Command))
	}
	// A newer replica falls back to the version in the greeting.
	if version, err := strconv.ParseUint(string(args[0]), 10, 32); err != nil || version < protocolVersion {
		return h, fmt.Errorf("unsupported replication protocol version; this node supports %d", protocolVersion)
	}
	h.nodeID, h.addr = string(args[1]), string(args[3])
	if len(h.nodeID) == 0 || len(h.nodeID) > maxID || !isPrintable(h.nodeID) || len(h.addr) > maxAddr || !isPrintable(h.addr) {
		return h, errHello
	}
	port, err := strconv.ParseUint(string(args[2]), 10, 16)
	if h.copyOnly = string(args[2]) == copyPort; err != nil && !h.copyOnly {
		return h, errHello
	}
	h.port = int(port)
	// Unknown capabilities are ignored.
	caps := strings.Split(string(args[4]), ",")
	h.s2, h.messages, h.ranges = slices.Contains(caps, capS2), slices.Contains(caps, capMessages), slices.Contains(caps, capRanges)
	h.maxFormat, h.shard = parseMaxFormat(caps), parseShard(caps)
	if h.end, err = strconv.ParseUint(string(args[5]), 10, 64); err != nil {
		return h, errHello
	}
	link, err := strconv.ParseUint(string(args[6]), 10, 32)
	if err != nil {
		return h, errHello
	}
	h.link = uint32(link)
	h.full = string(args[7]) == "1" || h.copyOnly
	if h.terms, err = parseTerms(args[8]); err != nil {
		return h, errHello
	}
	return h, nil
}

func isPrintable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// formatTerms encodes the newest maxTerms terms.
func formatTerms(terms []wal.Term) string {
	terms = terms[max(0, len(terms)-maxTerms):]
	var b strings.Builder
	for i, t := range terms {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(t.ID)
		b.WriteByte(':')
		b.WriteString(strconv.FormatUint(t.Start, 10))
	}
	return b.String()
}

func parseTerms(b []byte) ([]wal.Term, error) {
	if len(b) == 0 {
		return nil, nil
	}
	if len(b) > maxTerms*(idLen+22) {
		return nil, errHello
	}
	var terms []wal.Term
	for part := range strings.SplitSeq(string(b), ",") {
		id, digits, ok := strings.Cut(part, ":")
		start, err := strconv.ParseUint(digits, 10, 64)
		if !ok || err != nil || len(id) != idLen || !isPrintable(id) || len(terms) == maxTerms {
			return nil, errHello
		}
		if n := len(terms); n > 0 && terms[n-1].Start >= start {
			return nil, errHello
		}
		terms = append(terms, wal.Term{ID: id, Start: start})
	}
	return terms, nil
}

// mode is the method by which a replica catches up.
type mode byte

const (
	modePartial mode = 1 // stream from the offset, which is the replica's end
	// modeRewind means that the replica has records after the common history, which ends at the
	// offset, and must truncate them first.
	modeRewind mode = 2
	modeFull   mode = 3
	// modeRanges means that the replica requests slot ranges and parts of the log one at a time.
	modeRanges mode = 4
)

func (m mode) String() string {
	return map[mode]string{modePartial: "partial", modeRewind: "rewind", modeFull: "full", modeRanges: "ranges"}[m]
}

// decision is the primary's response to a hello, with its reason.
type decision struct {
	mode   mode
	offset engine.Offset
	reason string
}

// continuesLog reports whether the replica needs the log from d.offset.
func (d decision) continuesLog() bool { return d.mode == modePartial || d.mode == modeRewind }

// decide chooses a sync mode by comparing the primary's position with the replica's. linkAt returns
// the checksum of the primary's record that ends at a retained offset.
func decide(primary position, h *hello, linkAt func(engine.Offset) (uint32, error)) decision {
	common := wal.CommonPoint(primary.terms, primary.end, h.terms, h.end)
	switch {
	case h.ranges:
		return decision{modeRanges, 0, "requested by the replica"}
	case h.copyOnly:
		return decision{modeFull, 0, "the replica is repairing its store"}
	case h.full:
		return decision{modeFull, 0, "requested by the replica"}
	case common < primary.start:
		return decision{modeFull, 0, fmt.Sprintf("the log starts at %d, but the common history ends at %d", primary.start, common)}
	case common < h.end:
		return decision{modeRewind, common, fmt.Sprintf("the replica's log ends at %d, but the common history ends at %d", h.end, common)}
	}
	link, err := linkAt(common)
	if err != nil {
		return decision{modeFull, 0, err.Error()}
	}
	if link != h.link {
		return decision{modeFull, 0, "the replica's last record differs"}
	}
	return decision{modePartial, common, "the log has everything that the replica lacks"}
}
