package compare

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Kind classifies a difference. The values appear in the output of "cairn compare".
type Kind string

// The kinds of differences.
const (
	Missing    Kind = "missing"    // only the source has the key or library
	Extra      Kind = "extra"      // only the target has it
	Type       Kind = "type"       // the types differ
	Value      Kind = "value"      // the contents differ
	TTL        Kind = "ttl"        // the expiry time of the key, a field or a member differs
	Unverified Kind = "unverified" // the key could not be compared, or never stopped changing
)

// Difference is the first difference that was found in one key, function library or search index.
type Difference struct {
	Kind    Kind
	DB      int
	Key     string // arbitrary bytes
	Library string // set instead of DB and Key for a function library
	Index   string // set instead of Key for a search index
	Detail  string // printable ASCII
}

// String formats the difference as one line of printable ASCII.
func (d Difference) String() string {
	if d.Index != "" {
		return fmt.Sprintf("%-10s db %d search index %s: %s", d.Kind, d.DB, quote(d.Index), d.Detail)
	}
	if d.Library != "" {
		return fmt.Sprintf("%-10s library %s: %s", d.Kind, quote(d.Library), d.Detail)
	}
	return fmt.Sprintf("%-10s db %d %s: %s", d.Kind, d.DB, quote(d.Key), d.Detail)
}

// MarshalJSON encodes a key that is not valid UTF-8 as key_base64, because a JSON string cannot
// represent it.
func (d Difference) MarshalJSON() ([]byte, error) {
	out := struct {
		Kind      Kind    `json:"kind"`
		DB        *int    `json:"db,omitempty"`
		Key       *string `json:"key,omitempty"`
		KeyBase64 string  `json:"key_base64,omitempty"`
		Library   string  `json:"library,omitempty"`
		Index     string  `json:"index,omitempty"`
		Detail    string  `json:"detail"`
	}{Kind: d.Kind, Library: d.Library, Index: d.Index, Detail: d.Detail}
	switch {
	case d.Library != "":
	case d.Index != "":
		out.DB = &d.DB
	case utf8.ValidString(d.Key):
		out.DB, out.Key = &d.DB, &d.Key
	default:
		out.DB, out.KeyBase64 = &d.DB, base64.StdEncoding.EncodeToString([]byte(d.Key))
	}
	return json.Marshal(out)
}

// Result summarizes a comparison.
type Result struct {
	// Complete is false if an error ended the comparison.
	Complete bool `json:"complete"`
	// Sampled is true if Options.Sample excluded any key, or a part of one.
	Sampled bool `json:"sampled"`
	// Keys counts the compared keys. A key that a server's scan returns twice counts twice.
	Keys int64 `json:"keys"`
	// Libraries counts the compared function libraries.
	Libraries int `json:"libraries"`
	// Different and Unverified count keys and libraries.
	Different  int64 `json:"different"`
	Unverified int64 `json:"unverified"`
	// Differences holds the first 100 differences.
	Differences []Difference `json:"-"`
}

// Equal reports whether everything that the options selected was verified to be equal.
func (r Result) Equal() bool { return r.Complete && r.Different == 0 && r.Unverified == 0 }

// String summarizes the result in one line.
func (r Result) String() string {
	scope := plural(r.Keys, "key", "keys")
	if r.Sampled {
		scope = "a sample of " + scope
	}
	if r.Libraries > 0 {
		scope += " and " + plural(int64(r.Libraries), "function library", "function libraries")
	}
	if r.Equal() {
		return "compared " + scope + ": no differences"
	}
	return fmt.Sprintf("compared %s: %d different, %d unverified", scope, r.Different, r.Unverified)
}

func plural(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// quote returns s as a double-quoted ASCII string that redis-cli accepts as an argument.
func quote(s string) string { return `"` + escape(s) + `"` }

func escape(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// excerpt quotes the start of a value.
func excerpt(s string) string {
	const limit = 48
	if len(s) > limit {
		return quote(s[:limit]) + "..."
	}
	return quote(s)
}
