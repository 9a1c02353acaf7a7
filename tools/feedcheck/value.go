package feedcheck

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
)

type streamState struct {
	FirstID      string `json:"first_id"`
	LastID       string `json:"last_id"`
	MaxDeletedID string `json:"max_deleted_id"`
	EntriesAdded uint64 `json:"entries_added"`
}

type group struct {
	Name             Bytes
	LastDeliveredID  string          `json:"last_delivered_id"`
	EntriesRead      json.RawMessage `json:"entries_read"`
	Acknowledged     []string
	RemovedConsumers []Bytes `json:"removed_consumers"`
	Consumers        []struct {
		Name     Bytes
		SeenAt   json.RawMessage `json:"seen_at"`
		ActiveAt json.RawMessage `json:"active_at"`
		Pending  []struct {
			ID          string
			DeliveredAt json.RawMessage `json:"delivered_at"`
			Deliveries  uint64
		}
	}
}

// value is a consumer's copy of a key. The texts in its maps are never empty.
type value struct {
	typ, expiresAt string
	slot           int
	stale          bool

	text     []byte            // of a string, or the encoded value of a type without updates
	elements map[string]string // by field, member, index or ID
	state    map[string]string // of a stream and its groups
	head     *int64
}

func newValue(l *Line) *value {
	return &value{
		typ: l.Type, expiresAt: string(l.ExpiresAt), slot: l.Slot, head: l.Head,
		elements: map[string]string{}, state: map[string]string{},
	}
}

func (v *value) first() int64 { return *cmp.Or(v.head, new(int64)) }

func (v *value) addPart(l *Line) (err error) {
	switch {
	case l.Op == "changed":
	case v.typ == "string":
		var text Bytes
		err = json.Unmarshal(l.Value, &text)
		v.text = append(v.text, text...)
	case v.typ == "list":
		var elements []Bytes
		err = json.Unmarshal(l.Value, &elements)
		for _, e := range elements {
			v.elements[strconv.FormatInt(v.first()+int64(len(v.elements)), 10)] = "=" + string(e)
		}
	default:
		err = v.write(l)
	}
	return err
}

// write adds the named elements of a line.
func (v *value) write(l *Line) (err error) {
	switch v.typ {
	case "hash":
		var fields map[string]Bytes
		err = json.Unmarshal(l.Value, &fields)
		for field, text := range fields {
			v.elements[field] = fmt.Sprintf("%s@%s", text, l.FieldExpiresAt[field])
		}
	case "set":
		var members []Bytes
		err = json.Unmarshal(l.Value, &members)
		for _, m := range members {
			v.elements[string(m)] = fmt.Sprintf("@%s", l.MemberExpiresAt[string(m)])
		}
	case "zset", "stream":
		var elements []struct {
			Member, ID    Bytes
			Score, Fields json.RawMessage
		}
		err = json.Unmarshal(l.Value, &elements)
		for _, e := range elements {
			v.elements[string(e.Member+e.ID)] = string(e.Score) + string(e.Fields)
		}
		v.writeStream(l)
	default:
		v.text = append(append(v.text, l.Value...), l.Dump...)
	}
	return err
}

func (v *value) writeStream(l *Line) {
	if s := l.Stream; s != nil {
		v.state["stream"] = fmt.Sprint(s.LastID, " ", s.MaxDeletedID, " ", s.EntriesAdded)
	}
	for _, g := range l.Groups {
		prefix := "group " + string(g.Name)
		v.state[prefix] = fmt.Sprintf("%s %s", g.LastDeliveredID, g.EntriesRead)
		for _, id := range g.Acknowledged {
			delete(v.state, prefix+" pending "+id)
		}
		for _, name := range g.RemovedConsumers {
			delete(v.state, prefix+" consumer "+string(name))
		}
		for _, c := range g.Consumers {
			v.state[prefix+" consumer "+string(c.Name)] = fmt.Sprintf("%s %s", c.SeenAt, c.ActiveAt)
			for _, p := range c.Pending {
				v.state[prefix+" pending "+p.ID] = fmt.Sprintf("%s %s %d", c.Name, p.DeliveredAt, p.Deliveries)
			}
		}
	}
}

// accepts reports whether an update fits the value, which may be nil.
func (v *value) accepts(l *Line) bool {
	return v != nil && v.typ == l.Type && (v.typ != "list" || v.head != nil)
}

func (v *value) update(l *Line) error {
	v.expiresAt = string(l.ExpiresAt)
	if v.typ == "string" || v.typ == "list" {
		return v.updateNumbered(l)
	}
	for _, name := range l.Removed {
		delete(v.elements, string(name))
	}
	if v.typ == "stream" {
		maps.DeleteFunc(v.elements, func(id, _ string) bool { return l.Length == 0 || precedes(id, l.Stream.FirstID) })
	}
	return v.write(l)
}

func precedes(a, b string) bool {
	aMs, aSeq, _ := strings.Cut(a, "-")
	bMs, bSeq, _ := strings.Cut(b, "-")
	return cmp.Or(len(aMs)-len(bMs), strings.Compare(aMs, bMs), len(aSeq)-len(bSeq), strings.Compare(aSeq, bSeq)) < 0
}

func (v *value) updateNumbered(l *Line) error {
	var pairs [][2]json.RawMessage
	if err := json.Unmarshal(l.Value, &pairs); err != nil {
		return err
	}
	if v.typ == "string" {
		v.text = append(v.text, make([]byte, max(int(l.Length)-len(v.text), 0))...)
	} else {
		v.head = l.Head
		maps.DeleteFunc(v.elements, func(index, _ string) bool {
			i, _ := strconv.ParseInt(index, 10, 64)
			return i < *l.Head || i >= *l.Head+l.Length
		})
	}
	for _, pair := range pairs {
		var at int
		var text Bytes
		if err := cmp.Or(json.Unmarshal(pair[0], &at), json.Unmarshal(pair[1], &text)); err != nil {
			return err
		}
		if v.typ == "string" {
			copy(v.text[at:], text)
		} else {
			v.elements[strconv.Itoa(at)] = "=" + string(text)
		}
	}
	return nil
}

// contents returns the parts of the value in a form that does not depend on how they arrived.
func (v *value) contents() map[string]string {
	all := maps.Clone(v.state)
	all["type"], all["expiry"], all["text"] = v.typ, v.expiresAt, string(v.text)
	for name, text := range v.elements {
		if v.typ == "list" {
			i, _ := strconv.ParseInt(name, 10, 64)
			name = strconv.FormatInt(i-v.first(), 10)
		}
		all["element "+name] = text
	}
	return all
}
