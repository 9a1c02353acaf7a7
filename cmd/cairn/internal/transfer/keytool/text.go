package keytool

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// maxShownName limits the bytes of a key name or prefix in text.
const maxShownName = 100

// Show returns a name for a terminal. It is quoted if it is empty or has special characters.
func Show(name string) string {
	name = human.Shorten(name, maxShownName)
	if quoted := strconv.Quote(name); name == "" || quoted[1:len(quoted)-1] != name || strings.Contains(name, " ") {
		return quoted
	}
	return name
}

// Number formats a count with thousands separators.
func Number(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Keys formats a number of keys.
func Keys(n int64) string {
	if n == 1 {
		return "1 key"
	}
	return Number(n) + " keys"
}

func percent(part, whole int64) string {
	share := 100 * float64(part) / float64(max(whole, 1))
	switch {
	case part > 0 && share < 0.1:
		return "<0.1%"
	case part < whole && share > 99.9:
		return ">99.9%"
	}
	return strings.TrimSuffix(strconv.FormatFloat(share, 'f', 1, 64), ".0") + "%"
}

// withMargin formats an estimate. The margin is a percentage unless it exceeds the estimate.
func withMargin(format func(int64) string, n, margin int64) string {
	switch {
	case margin == 0:
		return format(n)
	case margin > n:
		return format(n) + " ±" + format(margin)
	}
	return format(n) + " ±" + strings.TrimPrefix(percent(margin, n), "<")
}

// Print writes the tree as a table.
func (u *Usage) Print(w io.Writer) {
	if u.Exact {
		fmt.Fprintf(w, "Database %d: exact, from %s.\n\n", u.DB, Keys(u.Examined))
	} else {
		fmt.Fprintf(w, "Database %d: estimated from %s of %s, with 95%% margins. --exact scans all keys.\n\n",
			u.DB, Number(u.Examined), Keys(u.TotalKeys))
	}
	switch {
	case u.Root.Keys > 0:
		table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		fmt.Fprintln(table, "PREFIX\tKEYS\tSTORED\tSHARE\tKEYS WITHOUT TTL")
		u.printRows(table, u.Root, "", "")
		_ = table.Flush()
	case u.Exact:
		fmt.Fprintln(w, "No keys found.")
	default:
		fmt.Fprintln(w, "The sample contains no such keys.")
	}
	if len(u.Largest) > 0 {
		fmt.Fprintln(w, "\nLargest keys found:")
		table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		for _, k := range u.Largest {
			fmt.Fprintf(table, "  %s\t%s\t%s\n", Show(k.Name), Show(k.Type), human.Bytes(k.Bytes))
		}
		_ = table.Flush()
	}
	if u.Unattributed > u.Root.Bytes/1000 {
		fmt.Fprintf(w, "\nAbout %s is in large keys that the sample did not find. --exact finds them.\n", human.Bytes(u.Unattributed))
	}
	if u.Denied > 0 {
		fmt.Fprintln(w, "\nKeys that this user may not read are not included.")
	}
	if u.Root.Keys > 1 && len(u.Root.Children) == 0 && len(u.Examples) > 0 {
		fmt.Fprintf(w, "\nThe names, such as %s, have no further levels. --separator sets the text between levels.\n", Show(u.Examples[0]))
	}
}

// printRows prints a prefix and its descendants. The prefix's row starts with branch, and the
// descendants' rows start with indent.
func (u *Usage) printRows(w io.Writer, p *Prefix, branch, indent string) {
	name := "(all keys)"
	if p.Prefix != "" {
		name = Show(p.Prefix)
	}
	u.printRow(w, branch+name, p)
	rest := Prefix{Keys: p.Keys, Bytes: p.Bytes, KeysWithoutTTL: p.KeysWithoutTTL}
	for _, c := range p.Children {
		rest.Keys -= c.Keys
		rest.Bytes -= c.Bytes
		rest.KeysWithoutTTL -= c.KeysWithoutTTL
	}
	// Estimates are rounded, so they need not add up.
	hasRest := len(p.Children) > 0 && rest.Keys > 0 && (u.Exact || rest.Keys > int64(len(p.Children)) || rest.Bytes > p.Bytes/100+1)
	for i, c := range p.Children {
		if i < len(p.Children)-1 || hasRest {
			u.printRows(w, c, indent+"├─ ", indent+"│  ")
		} else {
			u.printRows(w, c, indent+"└─ ", indent+"   ")
		}
	}
	if hasRest {
		rest.KeysWithoutTTL = min(max(rest.KeysWithoutTTL, 0), rest.Keys)
		u.printRow(w, indent+"└─ (other keys)", &rest)
	}
}

func (u *Usage) printRow(w io.Writer, name string, p *Prefix) {
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", name, withMargin(Number, p.Keys, p.KeysMargin),
		withMargin(human.Bytes, p.Bytes, p.BytesMargin), percent(p.Bytes, u.Root.Bytes), percent(p.KeysWithoutTTL, p.Keys))
}

// PrintPlan describes the deletion of the keys that u counts, which match pattern.
func (u *Usage) PrintPlan(w io.Writer, pattern string) {
	root := u.Root
	fmt.Fprintf(w, "Delete the keys that match %s in database %d, which has %s.\n", Show(pattern), u.DB, Keys(u.TotalKeys))
	switch {
	case u.Exact:
		fmt.Fprintf(w, "Matches: %s, %s\n", Keys(root.Keys), human.Bytes(root.Bytes))
	case root.Keys == 0:
		fmt.Fprintf(w, "Matches: none in a sample of %s; a scan of all keys may find some\n", Keys(u.Examined))
	default:
		fmt.Fprintf(w, "Matches: about %s, %s (from a sample)\n",
			withMargin(Keys, root.Keys, root.KeysMargin), withMargin(human.Bytes, root.Bytes, root.BytesMargin))
	}
	label := "Examples:"
	for _, name := range u.Examples {
		fmt.Fprintf(w, "%-9s %s\n", label, Show(name))
		label = ""
	}
	if u.Denied > 0 {
		fmt.Fprintln(w, "This user may not delete some of the matching keys. They are not counted, and will remain.")
	}
	switch {
	case !u.Everything(pattern):
	case u.Denied > 0:
		fmt.Fprintf(w, "\nWARNING: THIS DELETES EVERY KEY that this user may delete in database %d.\n\n", u.DB)
	case u.Exact || MatchesAll(pattern):
		fmt.Fprintf(w, "\nWARNING: THIS DELETES EVERY KEY in database %d.\n\n", u.DB)
	default:
		fmt.Fprintf(w, "\nWARNING: THIS DELETES EVERY KEY, or nearly every key, in database %d.\n\n", u.DB)
	}
}

// Everything reports whether pattern, whose matches u counts, appears to match all keys.
func (u *Usage) Everything(pattern string) bool {
	return u.Root.Keys > 0 && (MatchesAll(pattern) || u.Root.Keys+u.Root.KeysMargin >= u.TotalKeys)
}
