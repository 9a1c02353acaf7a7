package repo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

// A JSON object ends with a CRC-32C of the preceding text:
//
//	{"version":1,…,"crc":"9a0b1c2d"}
//
// An object without a checksum, for example after manual editing, is accepted unverified.

var (
	// ErrVersion indicates that an object was written by a newer version of Cairn.
	ErrVersion = errors.New("this backup was written by a newer version of Cairn")
	// ErrCorrupt indicates that an object differs from what was written.
	ErrCorrupt = errors.New("the object is corrupt")
	// errChecksum indicates that an object's checksum does not match.
	errChecksum = fmt.Errorf("%w: its bytes have changed since it was stored", ErrCorrupt)
	// ErrNoBackups indicates that the storage contains no Cairn backups.
	ErrNoBackups = errors.New("no Cairn backups found (no object " + IdentityName + ")")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	crcPrefix = `,"crc":"`
	crcSuffix = `"}`
	crcLength = len(crcPrefix) + 8 + len(crcSuffix)
	// maxObject limits the size of an object read into memory. A manifest takes about 200 bytes per
	// file.
	maxObject = 256 << 20
)

// Object is a bucket object that is stored as JSON.
type Object interface {
	// Name returns the object's name in the bucket.
	Name() string
	// prepare sets the format version and validates the object.
	prepare() error
}

// Put stores an object under its name.
func Put(ctx context.Context, b bucket.Bucket, o Object) error {
	_, err := PutAt(ctx, b, o)
	return err
}

// PutAt is like Put, but also returns the time of the write by the storage's clock.
func PutAt(ctx context.Context, b bucket.Bucket, o Object) (time.Time, error) {
	if err := o.prepare(); err != nil {
		return time.Time{}, fmt.Errorf("backup: %w", err)
	}
	text, err := encode(o)
	if err != nil {
		return time.Time{}, err
	}
	return b.Put(ctx, o.Name(), bytes.NewReader(text), int64(len(text)))
}

// Get reads the named object, as in Get[Snapshot](ctx, b, name). Possible errors include
// bucket.ErrNotFound, ErrVersion and ErrCorrupt.
func Get[T any, P interface {
	*T
	Object
}](ctx context.Context, b bucket.Bucket, name string) (*T, error) {
	text, err := read(ctx, b, name)
	if err != nil {
		return nil, err
	}
	o := new(T)
	if err := decode(text, P(o)); err != nil {
		return nil, fmt.Errorf("%s: %s: %w", b, name, err)
	}
	if got := P(o).Name(); got != name {
		return nil, fmt.Errorf("%s: %s: %w: its content belongs to %s", b, name, ErrCorrupt, got)
	}
	return o, nil
}

// GetIdentity reads the bucket's Identity. It returns ErrNoBackups if there is none.
func GetIdentity(ctx context.Context, b bucket.Bucket) (*Identity, error) {
	id, err := Get[Identity](ctx, b, IdentityName)
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, fmt.Errorf("%s: %w", b, ErrNoBackups)
	}
	return id, err
}

func read(ctx context.Context, b bucket.Bucket, name string) ([]byte, error) {
	r, err := bucket.GetConfirmed(ctx, b, name, 0, -1)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxObject))
	if err = errors.Join(err, r.Close()); err != nil {
		return nil, fmt.Errorf("%s: reading %s: %w", b, name, err)
	}
	return text, nil
}

func encode(o Object) ([]byte, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	text = text[:len(text)-1] // drop the closing brace
	return fmt.Appendf(text, "%s%08x%s\n", crcPrefix, crc32.Checksum(text, castagnoli), crcSuffix), nil
}

func decode(text []byte, o Object) error {
	text = bytes.TrimSpace(text)
	if n := len(text) - crcLength; n > 0 && string(text[n:n+len(crcPrefix)]) == crcPrefix {
		if want := fmt.Sprintf("%08x", crc32.Checksum(text[:n], castagnoli)); string(text[n+len(crcPrefix):len(text)-len(crcSuffix)]) != want {
			return fmt.Errorf("%w: its checksum does not match", ErrCorrupt)
		}
	}
	var head struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	supported := Version
	if _, manifest := o.(*Snapshot); manifest {
		supported = MaxFormat
	}
	if head.Version > supported {
		return fmt.Errorf("%w: format version %d, but this program supports %d", ErrVersion, head.Version, supported)
	}
	if err := json.Unmarshal(text, o); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err := o.prepare(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// term is the JSON form of a log.Term.
type term struct {
	ID    string `json:"id"`
	Start uint64 `json:"start"`
}

// MarshalJSON encodes the terms as a list of objects with id and start fields.
func (t Terms) MarshalJSON() ([]byte, error) {
	list := make([]term, len(t))
	for i := range t {
		list[i] = term(t[i])
	}
	return json.Marshal(list)
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (t *Terms) UnmarshalJSON(b []byte) error {
	var list []term
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}
	*t = make(Terms, len(list))
	for i := range list {
		(*t)[i] = log.Term(list[i])
	}
	return nil
}

// check verifies that the terms are ascending and that all start at or before offset.
func (t Terms) check(offset uint64) error {
	if len(t) == 0 {
		return errors.New("term history is empty")
	}
	for i := range t {
		if !isHex(t[i].ID, idDigits) || t[i].Start > offset || i > 0 && t[i-1].Start >= t[i].Start {
			return fmt.Errorf("invalid term %q starting at %d in a history that ends at %d", t[i].ID, t[i].Start, offset)
		}
	}
	return nil
}

func checkIDs(ids ...string) error {
	for _, id := range ids {
		if !isHex(id, idDigits) {
			return fmt.Errorf("%q is not an ID of %d hex digits", id, idDigits)
		}
	}
	return nil
}

const identityFormat = "cairn backup"

func (i *Identity) prepare() error {
	if i.Format == "" {
		i.Format = identityFormat
	}
	i.Version = Version
	if i.Format != identityFormat {
		return fmt.Errorf("%s has the format %q, not %q", IdentityName, i.Format, identityFormat)
	}
	return checkIDs(i.Cluster)
}

func (s *Snapshot) prepare() error {
	s.Version = max(contentVersion, s.Format)
	s.Terms = s.Terms.Before(s.Until)
	if err := errors.Join(checkIDs(s.Line), s.Terms.check(s.Until)); err != nil {
		return err
	}
	if !isHex(s.Run, runDigits) || s.Start.Offset > s.Until || s.WallUntil < 0 {
		return fmt.Errorf("invalid snapshot: run %q, from %d to %d, time %d", s.Run, s.Start.Offset, s.Until, s.WallUntil)
	}
	for i := range s.Files {
		f := &s.Files[i]
		if f.Name == "" || f.Name[0] == '.' || strings.ContainsAny(f.Name, "/\\\x00") || f.Size < 0 || f.Stored < 0 {
			return fmt.Errorf("invalid file %q of %d bytes", f.Name, f.Size)
		}
		if _, _, err := ParseDataKey(f.Key); err != nil {
			return err
		}
	}
	return nil
}

// maxHeadTerms limits the history in a head, which is rewritten frequently. Older terms are
// recorded in older heads.
const maxHeadTerms = 256

func (h *Head) prepare() error {
	h.Version = Version
	h.Terms = h.Terms[max(0, len(h.Terms)-maxHeadTerms):]
	if h.Wall < 0 {
		return fmt.Errorf("invalid time %d", h.Wall)
	}
	_, err := ParseSlots(h.Slots)
	return errors.Join(err, checkIDs(h.Line), h.Terms.check(h.Offset))
}

func (m *Map) prepare() error {
	m.Version = Version
	for line, slots := range m.Slots {
		if _, err := ParseSlots(slots); err != nil {
			return err
		}
		if err := checkIDs(line); err != nil {
			return err
		}
	}
	return nil
}

func (m *Moves) prepare() error {
	m.Version = Version
	if m.Wall < 0 {
		return fmt.Errorf("invalid time %d", m.Wall)
	}
	return checkIDs(m.Line, m.Node)
}

func (c *Cut) prepare() error {
	c.Version = Version
	if c.Wall < 0 {
		return fmt.Errorf("invalid time %d", c.Wall)
	}
	for i := range c.Lines {
		l := &c.Lines[i]
		l.Terms = l.Terms.Before(l.Offset)
		_, err := ParseSlots(l.Slots)
		if err := errors.Join(err, checkIDs(l.Line), l.Terms.check(l.Offset)); err != nil {
			return err
		}
	}
	return CheckName(c.Title)
}

func (k *Kept) prepare() error {
	k.Version = Version
	if k.Wall < 0 {
		return fmt.Errorf("invalid time %d", k.Wall)
	}
	return CheckName(k.Title)
}

func (r *Resolution) prepare() error {
	r.Version = Version
	if r.Wall <= 0 {
		return fmt.Errorf("invalid time %d", r.Wall)
	}
	return checkIDs(r.Line, r.Term)
}

func (h *Horizon) prepare() error {
	h.Version = Version
	if h.Wall < 0 {
		return fmt.Errorf("invalid time %d", h.Wall)
	}
	return nil
}
