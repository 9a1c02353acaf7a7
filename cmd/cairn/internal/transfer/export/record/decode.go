package record

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/types"
)

// members lists the names that a record can have, as canonicalName returns them.
var members = append([]string{
	"key", "type", "value", "expires_at", "ttl", "db", "part", "more", "export", "dump", "stream", "groups",
	"field_expires_at", "member_expires_at", "key_encoding", "value_encoding",
}, typeMembers...)

// typeMembers are the members of streams, time series, arrays and JSON documents.
var typeMembers = []string{"idempotency", "series", "next_index", "continues"}

var synonyms = map[string]string{
	"database": "db", "expiresat": "expires_at", "expire_at": "expires_at", "ttl_seconds": "ttl", "ttl_(seconds)": "ttl",
}

// canonicalName returns the name of a member or column regardless of its case and spacing.
func canonicalName(name string) string {
	if slices.Contains(members, name) {
		return name
	}
	name = strings.Join(strings.Fields(strings.ReplaceAll(strings.ToLower(name), "-", " ")), "_")
	return cmp.Or(synonyms[name], name)
}

// checkUnknown rejects an unknown member or column that probably changes the meaning of a record.
func checkUnknown(name string) error {
	switch canonical := canonicalName(name); {
	case strings.Contains(canonical, "ttl"), strings.Contains(canonical, "expir"):
		return fmt.Errorf(`%s is not a known name: use "ttl" for seconds to live, or "expires_at" for a time`, textfile.Quote(name))
	case canonical == "field", canonical == "member", canonical == "score", canonical == "encoding":
		return fmt.Errorf(`%s is not supported: put all elements of a key into its "value" as JSON, as cairn export does`, textfile.Quote(name))
	}
	return nil
}

// decoder converts a JSON object to a record. Its methods return zero values after an error, of
// which it keeps the first.
type decoder struct {
	now     time.Time         // the time from which a "ttl" counts
	ignored func(name string) // is called for each unknown member
	err     error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

func (d *decoder) expected(n *node, what string) {
	d.fail("%s: expected %s, found %s", textfile.Quote(n.name), what, n.describe())
}

// object is a JSON object whose members have canonical names.
type object []node

// get returns a member, which is null if it is absent.
func (o object) get(name string) *node {
	for i := range o {
		if o[i].name == name {
			return &o[i]
		}
	}
	return &node{name: name}
}

func (o object) has(name string) bool {
	return slices.ContainsFunc(o, func(n node) bool { return n.name == name && n.kind != kindNull })
}

// object returns the members of n that have one of the given names.
func (d *decoder) object(n *node, names ...string) object {
	if n.kind != kindObject {
		d.expected(n, fmt.Sprintf(`an object with %q`, names[0]))
		return nil
	}
	o := object(n.items[:0])
	for _, item := range n.items {
		written := item.name
		if !slices.Contains(names, written) {
			item.name = canonicalName(written)
		}
		switch {
		case !slices.Contains(names, item.name):
			d.err = cmp.Or(d.err, checkUnknown(written))
			d.ignored(written)
		case slices.ContainsFunc(o, func(other node) bool { return other.name == item.name }):
			d.fail("%s appears twice: remove one", textfile.Quote(written))
		default:
			o = append(o, item)
		}
	}
	return o
}

// array returns the items of n. It gives each item n's name, for error messages.
func (d *decoder) array(n *node) []node {
	if n.kind != kindArray {
		d.expected(n, `an array such as ["a","b"]`)
		return nil
	}
	for i := range n.items {
		n.items[i].name = n.name
	}
	return n.items
}

// optional is like array, but accepts null.
func (d *decoder) optional(n *node) []node {
	if n.kind == kindNull {
		return nil
	}
	return d.array(n)
}

// pairs calls fn for each member of an object, or each item of an array of pairs.
func (d *decoder) pairs(n *node, fn func(name string, value *node)) {
	const what = `an object such as {"name":"Ada"}, or an array of pairs`
	if n.kind != kindObject && n.kind != kindArray {
		d.expected(n, what)
	}
	for i := range n.items {
		switch item := &n.items[i]; {
		case n.kind == kindObject:
			fn(item.name, item)
		case item.kind == kindArray && len(item.items) == 2:
			item.name = n.name
			pair := d.array(item)
			fn(d.bytes(&pair[0]), &pair[1])
		default:
			d.expected(n, what)
		}
	}
}

// bytes decodes a string. A number, true or false stands for its text.
func (d *decoder) bytes(n *node) string {
	switch {
	case n.kind == kindString, n.kind == kindLiteral:
		return n.text
	case n.kind == kindObject && len(n.items) == 1 && canonicalName(n.items[0].name) == "base64":
		return d.base64(&n.items[0])
	}
	d.expected(n, `a string or {"base64":"…"} (a list, set, zset, hash or stream needs its "type")`)
	return ""
}

func (d *decoder) base64(n *node) string {
	p, err := base64.StdEncoding.DecodeString(n.text)
	if err != nil || n.kind != kindString {
		d.expected(n, "base64")
	}
	return string(p)
}

// encoded decodes a member whose encoding is specified by another member, as in CSV.
func (d *decoder) encoded(o object, name, encoding string) string {
	if !o.has(encoding) {
		return d.bytes(o.get(name))
	}
	if n := o.get(encoding); n.text != "base64" {
		d.expected(n, `"base64"`)
	}
	return d.base64(o.get(name))
}

// integer decodes a whole number from low to high. Null is 0.
func (d *decoder) integer(n *node, low, high int64) int64 {
	text := strings.TrimSpace(n.text)
	// Programs that store a column as floating point write 60.0. In 60.000, the point may separate
	// thousands.
	for _, zero := range []string{".0", ".00", ",0", ",00"} {
		text = strings.TrimSuffix(text, zero)
	}
	i, err := strconv.ParseInt(text, 10, 64)
	if n.kind != kindNull && (err != nil || i < low || i > high) {
		d.expected(n, fmt.Sprintf("a whole number from %d to %d, in digits only", low, high))
		return 0
	}
	return i
}

func (d *decoder) unsigned(n *node) uint64 {
	i, err := strconv.ParseUint(n.text, 10, 64)
	if err != nil {
		d.expected(n, "a whole number")
	}
	return i
}

var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04Z07:00"}

const timeForms = "a time with its zone, such as 2030-01-31T18:00:00Z, or Unix milliseconds"

// time decodes a time. It rejects one without a zone, which could be local time or UTC.
func (d *decoder) time(n *node) int64 {
	text := strings.ToUpper(strings.TrimSpace(n.text))
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return ms
	}
	text = strings.ReplaceAll(strings.Replace(strings.Replace(text, " ", "T", 1), "UTC", "Z", 1), " ", "")
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UnixMilli()
		}
	}
	d.expected(n, timeForms)
	return 0
}

// expiry is like time, but rejects numbers that are more likely seconds or a spreadsheet's days.
// As milliseconds they would have passed long ago, and the data would be dropped.
func (d *decoder) expiry(n *node) int64 {
	const year1973 = 100_000_000_000
	if n.kind == kindNull {
		return 0
	}
	at := d.time(n)
	if at < year1973 {
		d.expected(n, timeForms)
	}
	return at
}

func (d *decoder) id(n *node) types.StreamID {
	id, ok := ParseID(n.text)
	if !ok {
		d.expected(n, `a stream ID such as "1700000000000-0"`)
	}
	return id
}

// record decodes o, whose names are those of members.
func (d *decoder) record(o object) *Record {
	r := &Record{
		Key: d.encoded(o, "key", "key_encoding"), Type: TypeString, ExpireAt: d.keyExpiry(o),
		DB: int(d.integer(o.get("db"), 0, math.MaxInt32)), Part: int(d.integer(o.get("part"), 1, math.MaxInt32)),
	}
	if o.has("type") {
		r.Type = typeNamed(d.bytes(o.get("type")))
	}
	more := o.get("more")
	if r.More = more.text == "true"; r.Part > 0 && !r.More && more.text != "false" || r.Part == 0 && r.More {
		d.expected(more, `true or false, together with "part"`)
	}
	if o.has("dump") {
		if r.Dump = d.base64(o.get("dump")); r.Dump == "" {
			d.expected(o.get("dump"), "a DUMP payload")
		}
		return r
	}
	d.value(r, o)
	for _, name := range []string{"field_expires_at", "member_expires_at", "stream", "groups", "idempotency", "series", "next_index", "continues"} {
		switch {
		case !o.has(name), r.Type == TypeStream && (name == "stream" || name == "groups" || name == "idempotency"):
		case r.Type == TypeSeries && name == "series", r.Type == TypeArray && name == "next_index", r.Type == TypeJSON && name == "continues":
		case (r.Type == TypeHash || r.Type == TypeSet) && name == expiriesName(r.Type):
			d.elementExpiries(r, o.get(name))
		default:
			d.fail("a %s has no %q", r.Type, name)
		}
	}
	return r
}

func (d *decoder) keyExpiry(o object) int64 {
	const maxTTL = 1 << 40
	ttl := o.get("ttl")
	if n, err := strconv.ParseInt(ttl.text, 10, 64); err == nil && n > maxTTL {
		d.fail(`"ttl" is in seconds, but %d looks like a Unix time in milliseconds: rename it to "expires_at"`, n)
	}
	switch seconds := d.integer(ttl, -1, maxTTL); {
	case ttl.kind == kindNull || seconds == -1:
	case seconds == 0:
		d.expected(ttl, "a positive number of seconds, or -1 or nothing for no expiry")
	case o.has("expires_at"):
		d.fail(`both "ttl" and "expires_at" are set: remove one`)
	default:
		return d.now.UnixMilli() + seconds*1000
	}
	return d.expiry(o.get("expires_at"))
}

func (d *decoder) value(r *Record, o object) {
	switch value := o.get("value"); r.Type {
	case TypeString:
		r.Text = d.encoded(o, "value", "value_encoding")
		return
	case TypeStream:
		d.stream(r, o)
		return
	case TypeJSON:
		d.document(r, o)
		return
	case TypeSeries:
		d.series(r, o)
		return
	case TypeArray, TypeBloom, TypeCuckoo:
		d.indexed(r, o)
	case TypeList, TypeSet:
		for _, item := range d.array(value) {
			r.Elements = append(r.Elements, Element{Name: d.bytes(&item)})
		}
	case TypeHash:
		d.pairs(value, func(name string, n *node) { r.Elements = append(r.Elements, Element{Name: name, Value: d.bytes(n)}) })
	case TypeZSet:
		d.zset(r, value)
	default:
		d.expected(o.get("type"), "string, list, set, zset, hash, stream, json, timeseries or array")
	}
	if len(r.Elements) == 0 {
		d.fail("a %s cannot be empty: add an element, or remove the key", r.Type)
	}
}

// zset also accepts the forms of a hash, from members to scores.
func (d *decoder) zset(r *Record, value *node) {
	add := func(member string, n *node) {
		score, err := strconv.ParseFloat(n.text, 64)
		if err != nil || math.IsNaN(score) {
			d.expected(n, `a score such as 1.5, "inf" or "-inf"`)
		}
		r.Elements = append(r.Elements, Element{Name: member, Score: score})
	}
	if value.kind != kindArray || len(value.items) == 0 || value.items[0].kind != kindObject {
		d.pairs(value, add)
		return
	}
	for _, item := range d.array(value) {
		e := d.object(&item, "member", "score")
		add(d.bytes(e.get("member")), e.get("score"))
	}
}

// elementExpiries ignores the names that the value lacks, so that a filter can remove elements.
func (d *decoder) elementExpiries(r *Record, n *node) {
	times := map[string]int64{}
	d.pairs(n, func(name string, at *node) { times[name] = d.expiry(at) })
	for i := range r.Elements {
		r.Elements[i].ExpireAt = times[r.Elements[i].Name]
	}
}

func (d *decoder) stream(r *Record, o object) {
	for _, item := range d.array(o.get("value")) {
		fields := d.object(&item, "id", "fields")
		e := Entry{ID: d.id(fields.get("id")).String()}
		d.pairs(fields.get("fields"), func(name string, n *node) { e.Fields = append(e.Fields, name, d.bytes(n)) })
		if len(e.Fields) == 0 {
			d.fail("the entry %s has no fields", e.ID)
		}
		r.Entries = append(r.Entries, e)
	}
	if o.has("stream") {
		s := d.object(o.get("stream"), "last_id", "max_deleted_id", "entries_added")
		r.Stream = &Stream{LastID: d.id(s.get("last_id")), MaxDeletedID: d.id(s.get("max_deleted_id")), EntriesAdded: d.unsigned(s.get("entries_added"))}
	}
	for _, item := range d.optional(o.get("groups")) {
		fields := d.object(&item, "name", "last_delivered_id", "entries_read", "consumers")
		g := Group{Name: d.bytes(fields.get("name")), LastID: d.id(fields.get("last_delivered_id")), EntriesRead: types.UnknownRead}
		if fields.has("entries_read") {
			g.EntriesRead = d.integer(fields.get("entries_read"), types.UnknownRead, math.MaxInt64)
		}
		for _, item := range d.optional(fields.get("consumers")) {
			g.Consumers = append(g.Consumers, d.consumer(&item))
		}
		r.Groups = append(r.Groups, g)
	}
	if o.has("idempotency") {
		r.Idempotency = d.idempotency(o.get("idempotency"))
	}
}

func (d *decoder) idempotency(n *node) *Idempotency {
	o := d.object(n, "duration", "maxsize", "added", "duplicates", "ids")
	m := &Idempotency{
		Seconds: d.unsigned(o.get("duration")), Most: d.unsigned(o.get("maxsize")),
		Added: d.unsigned(o.get("added")), Repeated: d.unsigned(o.get("duplicates")),
	}
	for _, item := range d.optional(o.get("ids")) {
		fields := d.object(&item, "digest", "id", "added_at")
		key, ok := types.ParseIdempotencyKey([]byte(d.base64(fields.get("digest"))))
		if !ok {
			d.expected(fields.get("digest"), "a digest from cairn export")
		}
		m.Records = append(m.Records, types.IdempotencyRecord{Key: key, ID: d.id(fields.get("id")), At: d.time(fields.get("added_at"))})
	}
	return m
}

func (d *decoder) consumer(n *node) Consumer {
	o := d.object(n, "name", "seen_at", "active_at", "pending")
	c := Consumer{Name: d.bytes(o.get("name")), Seen: d.time(o.get("seen_at")), Active: -1}
	if o.has("active_at") {
		c.Active = d.time(o.get("active_at"))
	}
	for _, item := range d.optional(o.get("pending")) {
		p := d.object(&item, "id", "delivered_at", "deliveries")
		c.Pending = append(c.Pending, Pending{ID: d.id(p.get("id")), Delivered: d.time(p.get("delivered_at")), Deliveries: d.unsigned(p.get("deliveries"))})
	}
	return c
}
