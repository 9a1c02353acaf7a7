package record

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/types"
)

// AppendJSON appends r as one JSON object without a newline. It contains no control characters.
func (r *Record) AppendJSON(dst []byte) []byte {
	if dst = r.appendName(dst); r.Dump == "" {
		dst = r.appendValue(append(dst, `,"value":`...))
	}
	return append(r.appendDetails(r.appendExpiryAndDB(dst)), '}')
}

// appendName opens the object of a record, with its key and type.
func (r *Record) appendName(dst []byte) []byte {
	if dst = appendBytes(append(dst, `{"key":`...), r.Key); r.Type == "" {
		return dst
	}
	return appendString(append(dst, `,"type":`...), r.Type)
}

func (r *Record) appendExpiryAndDB(dst []byte) []byte {
	if r.ExpireAt != 0 {
		dst = appendTime(append(dst, `,"expires_at":`...), r.ExpireAt)
	}
	return strconv.AppendInt(append(dst, `,"db":`...), int64(r.DB), 10)
}

func (r *Record) appendValue(dst []byte) []byte {
	switch r.Type {
	case TypeString:
		return appendBytes(dst, r.Text)
	case TypeJSON:
		return appendDocument(dst, r.Text)
	case TypeSeries:
		return appendArray(dst, r.Elements, appendSample)
	case TypeArray, TypeBloom, TypeCuckoo:
		return appendArray(dst, r.Elements, appendIndexed)
	case TypeHash:
		return appendMap(dst, len(r.Elements), func(i int) string { return r.Elements[i].Name },
			func(dst []byte, i int) []byte { return appendBytes(dst, r.Elements[i].Value) })
	case TypeZSet:
		return appendArray(dst, r.Elements, func(dst []byte, e Element) []byte {
			dst = appendBytes(append(dst, `{"member":`...), e.Name)
			return append(appendScore(append(dst, `,"score":`...), e.Score), '}')
		})
	case TypeStream:
		return appendArray(dst, r.Entries, appendEntry)
	}
	return appendArray(dst, r.Elements, func(dst []byte, e Element) []byte { return appendBytes(dst, e.Name) })
}

// appendDetails appends the members that have no column in CSV, each after a comma.
func (r *Record) appendDetails(dst []byte) []byte {
	if r.Dump != "" {
		dst = append(base64.StdEncoding.AppendEncode(append(dst, `,"dump":"`...), []byte(r.Dump)), '"')
	}
	var expiring []Element
	for _, e := range r.Elements {
		if e.ExpireAt != 0 {
			expiring = append(expiring, e)
		}
	}
	if len(expiring) > 0 {
		dst = appendMap(fmt.Appendf(dst, `,"%s":`, expiriesName(r.Type)), len(expiring),
			func(i int) string { return expiring[i].Name },
			func(dst []byte, i int) []byte { return appendTime(dst, expiring[i].ExpireAt) })
	}
	if r.Stream != nil {
		dst = r.Stream.appendJSON(append(dst, `,"stream":`...))
	}
	if len(r.Groups) > 0 {
		dst = appendArray(append(dst, `,"groups":`...), r.Groups, appendGroup)
	}
	if m := r.Idempotency; m != nil {
		dst = fmt.Appendf(dst, `,"idempotency":{"duration":%d,"maxsize":%d,"added":%d,"duplicates":%d,"ids":`, m.Seconds, m.Most, m.Added, m.Repeated)
		dst = append(appendArray(dst, m.Records, appendIdempotencyRecord), '}')
	}
	if r.Series != nil {
		dst = r.Series.appendJSON(append(dst, `,"series":`...))
	}
	if r.NextIndex != "" {
		dst = appendIndex(append(dst, `,"next_index":`...), r.NextIndex)
	}
	if r.Continues > 0 {
		dst = fmt.Appendf(dst, `,"continues":%d`, r.Continues)
	}
	if r.Part > 0 {
		dst = fmt.Appendf(dst, `,"part":%d,"more":%t`, r.Part, r.More)
	}
	return dst
}

func (s *Stream) appendJSON(dst []byte) []byte {
	return fmt.Appendf(dst, `{"last_id":"%s","max_deleted_id":"%s","entries_added":%d}`, s.LastID, s.MaxDeletedID, s.EntriesAdded)
}

// expiriesName returns the name of the member that has the expiries of a type's elements.
func expiriesName(typ string) string {
	if typ == TypeHash {
		return "field_expires_at"
	}
	return "member_expires_at"
}

func appendEntry(dst []byte, e Entry) []byte {
	dst = appendString(append(dst, `{"id":`...), e.ID)
	dst = append(dst, `,"fields":`...)
	name := func(i int) string { return e.Fields[2*i] }
	value := func(dst []byte, i int) []byte { return appendBytes(dst, e.Fields[2*i+1]) }
	n := len(e.Fields) / 2
	names := make(map[string]bool, min(n, 8))
	for i := range n {
		names[name(i)] = true
	}
	if len(names) < n { // JSON tools keep only one of an object's members with the same name
		return append(appendPairs(dst, n, name, value), '}')
	}
	return append(appendMap(dst, n, name, value), '}')
}

func appendIdempotencyRecord(dst []byte, r types.IdempotencyRecord) []byte {
	dst = base64.StdEncoding.AppendEncode(append(dst, `{"digest":"`...), r.Key.Bytes())
	return append(appendTime(fmt.Appendf(dst, `","id":"%s","added_at":`, r.ID), r.At), '}')
}

func appendGroup(dst []byte, g Group) []byte {
	dst = appendBytes(append(dst, `{"name":`...), g.Name)
	dst = fmt.Appendf(dst, `,"last_delivered_id":"%s"`, g.LastID)
	if g.EntriesRead != types.UnknownRead {
		dst = fmt.Appendf(dst, `,"entries_read":%d`, g.EntriesRead)
	}
	return append(appendArray(append(dst, `,"consumers":`...), g.Consumers, appendConsumer), '}')
}

func appendConsumer(dst []byte, c Consumer) []byte {
	dst = appendBytes(append(dst, `{"name":`...), c.Name)
	dst = appendTime(append(dst, `,"seen_at":`...), c.Seen)
	if c.Active != -1 {
		dst = appendTime(append(dst, `,"active_at":`...), c.Active)
	}
	dst = appendArray(append(dst, `,"pending":`...), c.Pending, func(dst []byte, p Pending) []byte {
		dst = appendTime(fmt.Appendf(dst, `{"id":"%s","delivered_at":`, p.ID), p.Delivered)
		return fmt.Appendf(dst, `,"deliveries":%d}`, p.Deliveries)
	})
	return append(dst, '}')
}

func appendArray[T any](dst []byte, items []T, item func([]byte, T) []byte) []byte {
	dst = append(dst, '[')
	for i := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = item(dst, items[i])
	}
	return append(dst, ']')
}

// appendMap appends n names with their values: as an object, or as pairs if a name is binary.
func appendMap(dst []byte, n int, name func(int) string, value func([]byte, int) []byte) []byte {
	for i := range n {
		if !isText(name(i)) {
			return appendPairs(dst, n, name, value)
		}
	}
	dst = append(dst, '{')
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = value(append(appendString(dst, name(i)), ':'), i)
	}
	return append(dst, '}')
}

func appendPairs(dst []byte, n int, name func(int) string, value func([]byte, int) []byte) []byte {
	dst = append(dst, '[')
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(value(append(appendBytes(append(dst, '['), name(i)), ','), i), ']')
	}
	return append(dst, ']')
}

// maxText is the length of the longest string that is escaped, which can take six times the space.
const maxText = 128 << 20

func isText(s string) bool {
	return len(s) <= maxText && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}

// appendBytes appends text as a string, and any other bytes as {"base64":"…"}.
func appendBytes(dst []byte, s string) []byte {
	if isText(s) {
		return appendString(dst, s)
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, `{"base64":"`...), []byte(s)), `"}`...)
}

// Name is a string that package json encodes as an export does, so that binary names stay exact.
type Name string

// MarshalJSON implements json.Marshaler.
func (n Name) MarshalJSON() ([]byte, error) { return appendBytes(nil, string(n)), nil }

// Names converts strings to names. The result is never nil.
func Names(texts []string) []Name {
	names := make([]Name, len(texts))
	for i, text := range texts {
		names[i] = Name(text)
	}
	return names
}

// isControl reports whether a terminal or an editor would interpret r instead of showing it.
func isControl(r rune) bool {
	return unicode.IsControl(r) || r >= 0x2028 && r <= 0x202E || r >= 0x2066 && r <= 0x2069 || r == 0xFEFF
}

// appendString appends valid UTF-8 as a JSON string.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	done := 0
	for i, r := range s {
		if r != '"' && r != '\\' && (r >= ' ' && r <= '~' || !isControl(r)) {
			continue
		}
		dst = append(dst, s[done:i]...)
		done = i + utf8.RuneLen(r)
		if at := strings.IndexRune("\"\\\n\r\t", r); at >= 0 {
			dst = append(dst, '\\', `"\nrt`[at])
		} else {
			dst = fmt.Appendf(dst, `\u%04x`, r)
		}
	}
	return append(append(dst, s[done:]...), '"')
}

// appendScore appends the shortest number that parses as score. JSON has no number for infinity.
func appendScore(dst []byte, score float64) []byte {
	switch abs := math.Abs(score); {
	case math.IsInf(score, 1):
		return append(dst, `"inf"`...)
	case math.IsInf(score, -1):
		return append(dst, `"-inf"`...)
	case math.IsNaN(score): // only a time series sample can be NaN
		return append(dst, `"nan"`...)
	case abs >= 1e-6 && abs < 1e21:
		return strconv.AppendFloat(dst, score, 'f', -1, 64)
	}
	return strconv.AppendFloat(dst, score, 'g', -1, 64)
}

// year10000 is the first time, in Unix milliseconds, that RFC 3339 cannot express.
const year10000 = 253402300800000

// appendTime appends a time in RFC 3339, or else as Unix milliseconds.
func appendTime(dst []byte, ms int64) []byte {
	switch {
	case ms <= 0:
		return strconv.AppendInt(dst, ms, 10)
	case ms >= year10000: // quoted, because jq rounds numbers above 2^53
		return append(strconv.AppendInt(append(dst, '"'), ms, 10), '"')
	}
	return time.UnixMilli(ms).UTC().AppendFormat(dst, `"2006-01-02T15:04:05.000Z"`)
}
