package repo

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/log"
)

// IdentityName is the name of the Identity object, which every backup bucket contains.
const IdentityName = "CAIRN-BACKUP"

// The top-level directories of a bucket.
const (
	dataDir     = "data/"
	snapshotDir = "snapshots/"
	logDir      = "log/"
	headDir     = "heads/"
	mapDir      = "map/"
	openDir     = "open/"
	cutDir      = "cuts/"
	keptDir     = "kept/"
	prunedDir   = "pruned/"
	resolvedDir = "resolved/"
)

const (
	idDigits     = 40
	runDigits    = 8
	sumDigits    = 32 // prefix of a file's SHA-256
	offsetDigits = 20
	wallDigits   = 15
	maxCutName   = 100
)

// ErrName indicates that an object's name is not valid in this format.
var ErrName = errors.New("invalid backup object name")

// CheckName returns an error if name is not a valid name for a cut.
func CheckName(name string) error {
	if name == "" {
		return errors.New("backup name is empty")
	}
	if len(name) > maxCutName {
		return fmt.Errorf("backup name must have at most %d characters, but has %d", maxCutName, len(name))
	}
	for i := range len(name) {
		c := name[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' && c != '_' && c != '.' {
			return fmt.Errorf("backup name %q may contain only letters, digits, '-', '_' and '.'", name)
		}
	}
	return nil
}

// DataKey returns the name of the object that holds a file's content, given the content's SHA-256
// and the snapshot run that uploaded it.
func DataKey(sum [32]byte, run string) string {
	return dataDir + hex.EncodeToString(sum[:sumDigits/2]) + "-" + run
}

// ParseDataKey returns the first half of the SHA-256 of the object's unencrypted content, and the
// run that uploaded it.
func ParseDataKey(name string) (sum [16]byte, run string, err error) {
	rest, ok := strings.CutPrefix(name, dataDir)
	digits, run, dash := strings.Cut(rest, "-")
	if !ok || !dash || !isHex(digits, sumDigits) || !isHex(run, runDigits) {
		return sum, "", fmt.Errorf("%w: %q", ErrName, name)
	}
	_, err = hex.Decode(sum[:], []byte(digits))
	return sum, run, err
}

// Name returns the identity's object name.
func (*Identity) Name() string { return IdentityName }

// Name returns the manifest's object name.
func (s *Snapshot) Name() string { return s.Ref().Name() }

// Ref returns the fields that are encoded in the manifest's name.
func (s *Snapshot) Ref() SnapshotRef {
	return SnapshotRef{Line: s.Line, Term: s.Terms.Last(), Start: s.Start.Offset, Until: s.Until, Wall: s.WallUntil, Run: s.Run}
}

// LogStart returns the starting point of a log that continues the snapshot's files.
func (s *Snapshot) LogStart() log.Start {
	return log.Start{Offset: s.Start.Offset, Link: s.Start.Link, Terms: s.Terms.Before(s.Start.Offset)}
}

// SnapshotRef holds the fields that are encoded in the name of a snapshot's manifest.
type SnapshotRef struct {
	Line, Term   string
	Start, Until uint64
	Wall         int64
	Run          string
}

// Name returns the manifest's object name.
func (r SnapshotRef) Name() string {
	return snapshotDir + r.Line + "/" + r.Term + "/" + digits(r.Start, offsetDigits) + "-" + digits(r.Until, offsetDigits) + "-" +
		digits(uint64(r.Wall), wallDigits) + "-" + r.Run
}

// ParseSnapshot is the inverse of SnapshotRef.Name.
func ParseSnapshot(name string) (r SnapshotRef, err error) {
	p := newParser(name, snapshotDir)
	r.Line, r.Term = p.id("/"), p.id("/")
	r.Start, r.Until, r.Wall = p.offset("-"), p.offset("-"), p.wall("-")
	r.Run = p.hex(runDigits, "")
	if r.Start > r.Until {
		p.bad = true
	}
	return r, p.err()
}

// Name returns the piece's object name.
func (p Piece) Name() string {
	return logDir + p.Line + "/" + p.Term + "/" + digits(p.From, offsetDigits) + "-" + digits(p.To, offsetDigits) + "-" +
		digits(uint64(p.Since), wallDigits) + "-" + digits(uint64(p.Wall), wallDigits) + "-" +
		strconv.FormatInt(p.Size, 10) + "-" + fmt.Sprintf("%08x", p.CRC)
}

// ParsePiece is the inverse of Piece.Name.
func ParsePiece(name string) (piece Piece, err error) {
	p := newParser(name, logDir)
	piece.Line, piece.Term = p.id("/"), p.id("/")
	piece.From, piece.To, piece.Since, piece.Wall = p.offset("-"), p.offset("-"), p.wall("-"), p.wall("-")
	piece.Size = int64(p.number(p.until("-"), 63))
	piece.CRC = uint32(p.hexNumber(p.hex(8, "")))
	if piece.From >= piece.To {
		p.bad = true
	}
	return piece, p.err()
}

// LogDir returns the name prefix of a line's pieces for one term, or for all terms if term is
// empty.
func LogDir(line, term string) string { return linePrefix(logDir, line, term) }

// HeadDir returns the name prefix of a line's heads.
func HeadDir(line string) string { return linePrefix(headDir, line, "") }

// MovesDir returns the name prefix of a line's Moves.
func MovesDir(line string) string { return linePrefix(openDir, line, "") }

// SnapshotDir returns the name prefix of a line's manifests.
func SnapshotDir(line string) string { return linePrefix(snapshotDir, line, "") }

func linePrefix(root, line, term string) string {
	if term == "" {
		return root + line + "/"
	}
	return root + line + "/" + term + "/"
}

// Last returns the ID of the newest term.
func (t Terms) Last() string {
	if len(t) == 0 {
		return ""
	}
	return t[len(t)-1].ID
}

// Before returns the terms that started before offset.
func (t Terms) Before(offset uint64) Terms {
	n := len(t)
	for n > 0 && t[n-1].Start >= offset {
		n--
	}
	return t[:n]
}

// Name returns the map's object name.
func (m *Map) Name() string {
	return mapDir + digits(m.Generation, offsetDigits) + "-" + digits(m.Table, offsetDigits)
}

// Name returns the object name of m.
func (m *Moves) Name() string {
	return openDir + m.Line + "/" + digits(uint64(m.Wall), wallDigits) + "-" + m.Node
}

// Name returns the cut's object name.
func (c *Cut) Name() string { return cutDir + cutName(c.Wall, c.Title) }

// Name returns the marker's object name.
func (k *Kept) Name() string { return keptDir + cutName(k.Wall, k.Title) }

// Name returns the horizon's object name.
func (h *Horizon) Name() string { return prunedDir + digits(uint64(h.Wall), wallDigits) }

// Name returns the resolution's object name.
func (r *Resolution) Name() string { return ResolutionDir(r.Line) + digits(uint64(r.Wall), wallDigits) }

// ResolutionDir returns the name prefix of a line's resolutions.
func ResolutionDir(line string) string { return linePrefix(resolvedDir, line, "") }

func cutName(wall int64, name string) string { return digits(uint64(wall), wallDigits) + "-" + name }

// metadataDir validates the name of a metadata object, which is read along with the listing, and
// returns its top-level directory.
func metadataDir(name string) (dir string, err error) {
	dir, _, _ = strings.Cut(name, "/")
	dir += "/"
	p := newParser(name, dir)
	switch dir {
	case headDir:
		_, err := ParseHead(name)
		return dir, err
	case mapDir:
		p.offset("-")
		p.offset("")
	case openDir:
		p.id("/")
		p.wall("-")
		p.id("")
	case cutDir, keptDir:
		p.wall("-")
		p.bad = p.bad || CheckName(p.rest) != nil
	case resolvedDir:
		p.id("/")
		p.wall("")
	case prunedDir:
		p.wall("")
	default:
		p.bad = true
	}
	return dir, p.err()
}

// digits formats n with leading zeros.
func digits(n uint64, width int) string {
	s := strconv.FormatUint(n, 10)
	if len(s) >= width {
		return s
	}
	return strings.Repeat("0", width-len(s)) + s
}

func isHex(s string, n int) bool {
	return len(s) == n && strings.Trim(s, "0123456789abcdef") == ""
}

// parser parses an object name. It continues after an error, which err reports at the end.
type parser struct {
	name, rest string
	bad        bool
}

func newParser(name, dir string) *parser {
	rest, ok := strings.CutPrefix(name, dir)
	return &parser{name: name, rest: rest, bad: !ok}
}

func (p *parser) err() error {
	if p.bad {
		return fmt.Errorf("%w: %q", ErrName, p.name)
	}
	return nil
}

// until consumes the text up to sep, or all remaining text if sep is empty.
func (p *parser) until(sep string) string {
	if sep == "" {
		s := p.rest
		p.rest = ""
		return s
	}
	s, rest, ok := strings.Cut(p.rest, sep)
	p.rest, p.bad = rest, p.bad || !ok
	return s
}

func (p *parser) id(sep string) string { return p.hex(idDigits, sep) }

func (p *parser) hex(n int, sep string) string {
	s := p.until(sep)
	p.bad = p.bad || !isHex(s, n)
	return s
}

func (p *parser) offset(sep string) uint64 { return p.fixed(offsetDigits, 64, sep) }

func (p *parser) wall(sep string) int64 { return int64(p.fixed(wallDigits, 63, sep)) }

func (p *parser) fixed(width, bits int, sep string) uint64 {
	s := p.until(sep)
	p.bad = p.bad || len(s) != width
	return p.number(s, bits)
}

// number parses a string that consists only of decimal digits.
func (p *parser) number(s string, bits int) uint64 {
	n, err := strconv.ParseUint(s, 10, bits)
	p.bad = p.bad || err != nil
	return n
}

func (p *parser) hexNumber(s string) uint64 {
	n, err := strconv.ParseUint(s, 16, 64)
	p.bad = p.bad || err != nil
	return n
}
