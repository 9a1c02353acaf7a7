package keytool

import (
	"encoding/json"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

// Package json replaces invalid UTF-8 with U+FFFD, which would name other keys. These methods
// encode such names as an export does.

// MarshalJSON implements json.Marshaler.
func (k Key) MarshalJSON() ([]byte, error) {
	type plain Key
	return json.Marshal(struct {
		Name record.Name `json:"name"`
		plain
	}{record.Name(k.Name), plain(k)})
}

// MarshalJSON implements json.Marshaler.
func (p *Prefix) MarshalJSON() ([]byte, error) {
	type plain Prefix
	return json.Marshal(struct {
		Prefix  record.Name `json:"prefix"`
		Pattern record.Name `json:"pattern,omitempty"`
		*plain
	}{record.Name(p.Prefix), record.Name(p.Pattern), (*plain)(p)})
}

// MarshalJSON implements json.Marshaler.
func (u *Usage) MarshalJSON() ([]byte, error) {
	type plain Usage
	return json.Marshal(struct {
		*plain
		Examples []record.Name `json:"examples,omitempty"`
	}{(*plain)(u), record.Names(u.Examples)})
}
