package changes

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// cursorPrefix names the format of a cursor: a storedCursor in JSON, followed by its CRC-32, in
// URL-safe base64. Consumers store cursors, so every later release must read this format.
const cursorPrefix = "c1."

type storedCursor struct {
	Selection string        `json:"selection"`
	Origin    string        `json:"origin"`
	Shards    []storedShard `json:"shards"`
}

type storedShard struct {
	ID       string       `json:"id"`
	Position string       `json:"position"`
	Slots    storedSlots  `json:"slots"`
	Pending  []storedScan `json:"pending,omitempty"`
	Partial  []storedKey  `json:"partial,omitempty"`
}

type storedKey struct {
	DB       int    `json:"db"`
	Name     []byte `json:"name"`
	Type     string `json:"type"`
	ExpireAt int64  `json:"expire_at"`
	Bytes    int64  `json:"bytes"`
}

type storedScan struct {
	Reason wire.ResyncReason `json:"reason"`
	DB     int               `json:"db"`
	Slots  storedSlots       `json:"slots"`
}

// storedSlots is a set of slots whose text is a list of ranges, such as "0-5,9".
type storedSlots slotmap.Set

// MarshalText implements encoding.TextMarshaler.
func (s *storedSlots) MarshalText() ([]byte, error) {
	var ranges []string
	for _, r := range (*slotmap.Set)(s).Ranges() {
		ranges = append(ranges, r.String())
	}
	return []byte(strings.Join(ranges, ",")), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *storedSlots) UnmarshalText(text []byte) error {
	for item := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == ',' }) {
		r, ok := slotmap.ParseRange(item)
		if !ok {
			return fmt.Errorf("%q is not a range of slots", item)
		}
		(*slotmap.Set)(s).AddRange(r)
	}
	return nil
}

// cursor returns the state from which a later run continues.
func (f *follower) cursor() string {
	c := storedCursor{Selection: f.selection, Origin: f.origin}
	for _, id := range slices.Sorted(maps.Keys(f.shards)) {
		sh := f.shards[id]
		stored := storedShard{ID: id, Position: sh.resumePosition().String(), Slots: storedSlots(sh.slots)}
		for _, p := range sh.pending {
			stored.Pending = append(stored.Pending, storedScan{p.reason, p.db, storedSlots(p.slots)})
		}
		for _, k := range sh.partial {
			stored.Partial = append(stored.Partial, storedKey{k.db, []byte(k.name), k.typ, k.expireAt, k.bytes})
		}
		c.Shards = append(c.Shards, stored)
	}
	text, _ := json.Marshal(&c) // none of its types can fail
	return cursorPrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(text, crc32.ChecksumIEEE(text)))
}

// resume restores the state of a cursor.
func (f *follower) resume(cursor string) error {
	encoded, known := strings.CutPrefix(strings.TrimSpace(cursor), cursorPrefix)
	raw, err := base64.RawURLEncoding.DecodeString(encoded)
	end := len(raw) - crc32.Size
	var c storedCursor
	if !known || err != nil || end < 0 || binary.BigEndian.Uint32(raw[end:]) != crc32.ChecksumIEEE(raw[:end]) || json.Unmarshal(raw[:end], &c) != nil {
		return fmt.Errorf("%w: expected %s, %s, or the complete cursor of a checkpoint", ErrInvalidCursor, FromStart, FromNow)
	}
	if c.Selection != f.selection {
		return fmt.Errorf("%w: it belongs to another selection; use the --match, --db, --namespace and --keys-only flags of its feed", ErrInvalidCursor)
	}
	f.origin = c.Origin
	for _, stored := range c.Shards {
		sh := &shard{id: stored.ID, slots: slotmap.Set(stored.Slots)}
		if sh.position, err = wire.ParseFeedPosition(stored.Position); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalidCursor, err)
		}
		for _, p := range stored.Pending {
			sh.requestScan(p.Reason, p.DB, (*slotmap.Set)(&p.Slots))
		}
		if f.Rescan {
			sh.requestScan(ReasonStart, wire.AllDatabases, &sh.slots)
		}
		for _, p := range stored.Partial {
			k := &key{db: p.DB, name: string(p.Name), slot: keys.Slot(p.Name), typ: p.Type, expireAt: p.ExpireAt, bytes: p.Bytes, unknown: p.Type == ""}
			sh.partial = remember(sh.partial, k)
			sh.postpone(k)
		}
		f.shards[sh.id] = sh
	}
	return nil
}
