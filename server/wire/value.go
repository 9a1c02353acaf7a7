// Package wire is the Redis protocol client for connections between nodes, administration tools and
// tests. It exposes replies exactly as they were received, including their RESP types, and follows
// cluster redirections (Router). It is not a stable API.
package wire

import (
	"errors"
	"sort"
	"strconv"
	"strings"
)

// Value is one reply. Kind is the type byte of RESP2 or RESP3 as it was sent.
type Value struct {
	Kind  byte    // + - : $ * _ , # ! = ( % ~ > |
	Text  string  // scalars, as sent; empty when Null
	Null  bool    // $-1, *-1 and _
	Elems []Value // arrays, sets, pushes; maps alternate keys and values
}

// IsError reports whether v is an error reply.
func (v Value) IsError() bool { return v.Kind == '-' || v.Kind == '!' }

// Code returns the first word of an error reply, or "" for any other reply.
func (v Value) Code() string {
	if !v.IsError() {
		return ""
	}
	code, _, _ := strings.Cut(v.Text, " ")
	return code
}

// ReplyError is an error reply. Unlike after other errors, the connection is still usable.
type ReplyError string

func (e ReplyError) Error() string { return string(e) }

// IsReply reports whether err wraps an error reply that starts with prefix, such as "NOPERM".
func IsReply(err error, prefix string) bool {
	var reply ReplyError
	return errors.As(err, &reply) && strings.HasPrefix(string(reply), prefix)
}

// Err returns an error reply as a ReplyError, otherwise nil.
func (v Value) Err() error {
	if v.IsError() {
		return ReplyError(v.Text)
	}
	return nil
}

// Int returns the reply as an integer, or 0 if it is not one.
func (v Value) Int() int64 {
	n, _ := strconv.ParseInt(v.Text, 10, 64)
	return n
}

// Strings returns the texts of the elements.
func (v Value) Strings() []string {
	out := make([]string, len(v.Elems))
	for i, e := range v.Elems {
		out[i] = e.Text
	}
	return out
}

// Field returns the value of a name in a map, or in an array of alternating names and values.
func (v Value) Field(name string) Value {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if v.Elems[i].Text == name {
			return v.Elems[i+1]
		}
	}
	return Value{}
}

// Equal reports whether two replies are identical.
func (v Value) Equal(o Value) bool {
	if v.Kind != o.Kind || v.Text != o.Text || v.Null != o.Null || len(v.Elems) != len(o.Elems) {
		return false
	}
	for i := range v.Elems {
		if !v.Elems[i].Equal(o.Elems[i]) {
			return false
		}
	}
	return true
}

// Sorted returns an aggregate with its elements, or a map's pairs, in a canonical order. It is for
// comparing unordered replies.
func (v Value) Sorted() Value {
	step := 1
	if v.Kind == '%' {
		step = 2
	}
	groups := make([][]Value, 0, len(v.Elems)/step)
	for i := 0; i+step <= len(v.Elems); i += step {
		groups = append(groups, v.Elems[i:i+step])
	}
	sort.SliceStable(groups, func(i, j int) bool { return groups[i][0].String() < groups[j][0].String() })
	v.Elems = make([]Value, 0, len(v.Elems))
	for _, g := range groups {
		v.Elems = append(v.Elems, g...)
	}
	return v
}

// String renders a reply on one line with its type bytes.
func (v Value) String() string {
	var b strings.Builder
	v.render(&b)
	return b.String()
}

func (v Value) render(b *strings.Builder) {
	b.WriteByte(v.Kind)
	switch {
	case v.Null:
		b.WriteString("null")
	case v.Kind == '*' || v.Kind == '%' || v.Kind == '~' || v.Kind == '>' || v.Kind == '|':
		b.WriteByte('[')
		for i, e := range v.Elems {
			if i > 0 {
				b.WriteByte(' ')
			}
			e.render(b)
		}
		b.WriteByte(']')
	case v.Kind == '$' || v.Kind == '=' || v.Kind == '!':
		b.WriteString(strconv.Quote(v.Text))
	default:
		b.WriteString(v.Text)
	}
}

// Fields parses the name:value lines that INFO and CLUSTER INFO return.
func Fields(text string) map[string]string {
	info := map[string]string{}
	for line := range strings.Lines(text) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			info[k] = v
		}
	}
	return info
}
