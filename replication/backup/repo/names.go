package repo

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/log"
)

// IdentityName is the object that every bucket with backups has.
const IdentityName = "CAIRN-BACKUP"

// The folders of a bucket.
const (
	dataFolder     = "data/"
	snapshotFolder = "snapshots/"
	logFolder      = "log/"
	headFolder     = "heads/"
	mapFolder      = "map/"
	openFolder     = "open/"
	cutFolder      = "cuts/"
	keptFolder     = "kept/"
	prunedFolder   = "pruned/"
	resolvedDir    = "resolved/"
)

const (
	idDigits     = 40
	runDigits    = 8
	sumDigits    = 32 // of a file's SHA-256
	offsetDigits = 20
	wallDigits   = 15
	maxCutName   = 100
)

// ErrName: an object's name is not one that this format has.
var ErrName = errors.New("not a name of a backup's object")

// CheckName reports why a text can't be the name of a cut.
func CheckName(name string) error {
	if name == "" {
		return errors.New("a backup's name is empty")
	}
	if len(name) > maxCutName {
		return fmt.Errorf("a backup's name has at most %d characters, this one has %d", maxCutName, len(name))
	}
	for i := range len(name) {
		c := name[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' && c != '_' && c != '.' {
			return fmt.Errorf("a backup's name has letters, digits, '-', '_' and '.' only, not %q", name)
		}
	}
	return nil
}

// DataKey is the name of the object with a file's content: its SHA-256, and the snapshot that sent
// it.
func DataKey(sum [32]byte, run string) string {
	return dataFolder + hex.EncodeToString(sum[:sumDigits/2]) + "-" + run
}

// ParseDataKey returns the first half of the SHA-256 of the object's content before it was sealed,
// and the run that sent it.
func ParseDataKey(name string) (sum [16]byte, run string, err error) {
	rest, ok := strings.CutPrefix(name, dataFolder)
	digits, run, dash := strings.Cut(rest, "-")
	if !ok || !dash || !isHex(digits, sumDigits) || !isHex(run, runDigits) {
		return sum, "", fmt.Errorf("%w: %q", ErrName, name)
	}
	_, err = hex.Decode(sum[:], []byte(digits))
	return sum, run, err
}

// Name is where the identity lies.
func (*Identity) Name() string { return IdentityName }

// Name is where the manifest lies.
func (s *Snapshot) Name() string { return s.Ref().Name() }

// Ref is what the manifest's name says.
func (s *Snapshot) Ref() SnapshotRef {
	return SnapshotRef{Line: s.Line, Term: s.Terms.Last(), Start: s.Start.Offset, Until: s.Until, Wall: s.WallUntil, Run: s.Run}
}

// LogStart is where a log begins that continues the snapshot's files.
func (s *Snapshot) LogStart() log.Start {
	return log.Start{Offset: s.Start.Offset, Link: s.Start.Link, Terms: s.Terms.Before(s.Start.Offset)}
}

// SnapshotRef is what the name of a snapshot's manifest says.
type SnapshotRef struct {
	Line, Term   string
	Start, Until uint64
	Wall         int64
	Run          string
}

// Name is where the manifest lies.
func (r SnapshotRef) Name() string {
	return snapshotFolder + r.Line + "/" + r.Term + "/" + digits(r.Start, offsetDigits) + "-" + digits(r.Until, offsetDigits) + "-" +
		digits(uint64(r.Wall), wallDigits) + "-" + r.Run
}

// ParseSnapshot is the inverse of SnapshotRef.Name.
func ParseSnapshot(name string) (r SnapshotRef, err error) {
	p := newParser(name, snapshotFolder)
	r.Line, r.Term = p.id("/"), p.id("/")
	r.Start, r.Until, r.Wall = p.offset("-"), p.offset("-"), p.wall("-")
	r.Run = p.hex(runDigits, "")
	if r.Start > r.Until {
		p.bad = true
	}
	return r, p.err()
}

// Name is where the piece lies.
func (p Piece) Name() string {
	return logFolder + p.Line + "/" + p.Term + "/" + digits(p.From, offsetDigits) + "-" + digits(p.To, offsetDigits) + "-" +
		digits(uint64(p.Since), wallDigits) + "-" + digits(uint64(p.Wall), wallDigits) + "-" +
		strconv.FormatInt(p.Size, 10) + "-" + fmt.Sprintf("%08x", p.CRC)
}

// ParsePiece is the inverse of Piece.Name.
func ParsePiece(name string) (piece Piece, err error) {
	p := newParser(name, logFolder)
	piece.Line, piece.Term = p.id("/"), p.id("/")
	piece.From, piece.To, piece.Since, piece.Wall = p.offset("-"), p.offset("-"), p.wall("-"), p.wall("-")
	piece.Size = int64(p.number(p.until("-"), 63))
	piece.CRC = uint32(p.hexNumber(p.hex(8, "")))
	if piece.From >= piece.To {
		p.bad = true
	}
	return piece, p.err()
}

// LogFolder is where a line's pieces of a term lie, those of all terms if it is empty.
func LogFolder(line, term string) string { return folder(logFolder, line, term) }

// HeadFolder is where a line's heads lie.
func HeadFolder(line string) string { return folder(headFolder, line, "") }

// MovesFolder is where the Moves of a line are.
func MovesFolder(line string) string { return folder(openFolder, line, "") }

// SnapshotFolder is where a line's manifests lie.
func SnapshotFolder(line string) string { return folder(snapshotFolder, line, "") }

func folder(root, line, term string) string {
	if term == "" {
		return root + line + "/"
	}
	return root + line + "/" + term + "/"
}

// Last is the ID of the newest term.
func (t Terms) Last() string {
	if len(t) == 0 {
		return ""
	}
	return t[len(t)-1].ID
}

// Before returns the terms that began before an offset: the history up to there.
func (t Terms) Before(offset uint64) Terms {
	n := len(t)
	for n > 0 && t[n-1].Start >= offset {
		n--
	}
	return t[:n]
}

// Name is where the head lies.
func (h *Head) Name() string { return headFolder + h.Line + "/" + h.Terms.Last() }

// Name is where the map lies.
func (m *Map) Name() string {
	return mapFolder + digits(m.Generation, offsetDigits) + "-" + digits(m.Table, offsetDigits)
}

// Name is where the moves lie.
func (m *Moves) Name() string {
	return openFolder + m.Line + "/" + digits(uint64(m.Wall), wallDigits) + "-" + m.Node
}

// Name is where the cut lies.
func (c *Cut) Name() string { return cutFolder + cutName(c.Wall, c.Title) }

// Name is where the mark lies.
func (k *Kept) Name() string { return keptFolder + cutName(k.Wall, k.Title) }

// Name is where the horizon lies.
func (h *Horizon) Name() string { return prunedFolder + digits(uint64(h.Wall), wallDigits) }

// Name returns the name of the resolution's object.
func (r *Resolution) Name() string { return ResolutionDir(r.Line) + digits(uint64(r.Wall), wallDigits) }

// ResolutionDir is the prefix of the names of a line's resolutions.
func ResolutionDir(line string) string { return folder(resolvedDir, line, "") }

func cutName(wall int64, name string) string { return digits(uint64(wall), wallDigits) + "-" + name }

// smallFolder checks the name of an object that is read with the listing, and returns its folder.
func smallFolder(name string) (folder string, err error) {
	folder, _, _ = strings.Cut(name, "/")
	folder += "/"
	p := newParser(name, folder)
	switch folder {
	case headFolder:
		p.id("/")
		p.id("")
	case mapFolder:
		p.offset("-")
		p.offset("")
	case openFolder:
		p.id("/")
		p.wall("-")
		p.id("")
	case cutFolder, keptFolder:
		p.wall("-")
		p.bad = p.bad || CheckName(p.rest) != nil
	case resolvedDir:
		p.id("/")
		p.wall("")
	case prunedFolder:
		p.wall("")
	default:
		p.bad = true
	}
	return folder, p.err()
}

// digits is n with leading zeros.
func digits(n uint64, width int) string {
	s := strconv.FormatUint(n, 10)
	if len(s) >= width {
		return s
	}
	return strings.Repeat("0", width-len(s)) + s
}

func isHex(s string, n int) bool {
	if len(s) != n {
		return false
	}
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// parser takes a name apart. It goes on after a fault, and err tells of it at the end.
type parser struct {
	name, rest string
	bad        bool
}

func newParser(name, folder string) *parser {
	rest, ok := strings.CutPrefix(name, folder)
	return &parser{name: name, rest: rest, bad: !ok}
}

func (p *parser) err() error {
	if p.bad {
		return fmt.Errorf("%w: %q", ErrName, p.name)
	}
	return nil
}

// until takes what comes before a separator, all that is left if that is empty.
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

// number reads decimal digits and nothing else.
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
