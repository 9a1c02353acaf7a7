package differences

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// Event is a keyspace notification as a subscriber receives it: either the channel names the key
// and the text is the event, or the reverse.
type Event struct{ Channel, Text string }

func (e Event) String() string { return e.Channel + " " + e.Text }

func (e Event) parts() (name, key string) {
	_, about, _ := strings.Cut(e.Channel, "__:")
	if strings.HasPrefix(e.Channel, "__keyevent@") {
		return about, e.Text
	}
	return e.Text, about
}

// Comparable normalizes the notifications that some commands caused on an oracle and on Cairn. It
// removes the intended differences, so any difference between the two results is a bug.
func Comparable(o oracle.Oracle, commands []Exchange, ofOracle, ofCairn []Event) (_, _ []Event) {
	normalize := func(events []Event) []Event {
		var ordered, misses []Event
		for _, e := range events {
			switch name, key := e.parts(); {
			case slices.ContainsFunc(commands, func(x Exchange) bool { return explainsEventDifference(o, x, name, key) }):
			case name == "expired": // it is published in the background
			case o == oracle.Redis7 && (name == "xgroup-createconsumer" || name == "xgroup-delconsumer"):
			case name == "keymiss":
				misses = append(misses, e)
			default:
				ordered = append(ordered, e)
			}
		}
		if o == oracle.Redis8 && slices.ContainsFunc(commands, func(x Exchange) bool { return x.is("msetex") }) {
			slices.SortFunc(ordered, compareEvents)
		}
		// The order and number of lookups are not specified.
		slices.SortFunc(misses, compareEvents)
		return append(ordered, slices.Compact(misses)...)
	}
	return normalize(ofOracle), normalize(ofCairn)
}

func compareEvents(a, b Event) int { return strings.Compare(a.String(), b.String()) }

// explainsEventDifference reports whether a command makes it acceptable that only one of the
// servers publishes an event for a key.
func explainsEventDifference(o oracle.Oracle, x Exchange, event, key string) bool {
	if event == "keymiss" && x.is("sort", "sort_ro") && Has(x.Args, "limit") && SortOrderUnspecified(x.Args) && getsKey(x.Args, key) {
		return true
	}
	if !slices.Contains(x.Args[1:], key) {
		return false
	}
	switch {
	case event == "keymiss":
		return x.Oracle.IsError() || x.Cairn.IsError() ||
			o == oracle.Redis8 && x.is("delex", "xdelex", "xackdel") || o == oracle.Valkey && x.is("hgetex")
	case o == oracle.Valkey && (event == "del" || event == "hdel" || event == "hexpire" || event == "hexpired"):
		return setsPastExpiry(x)
	}
	return false
}

// setsPastExpiry reports whether a command may have deleted a key or field by giving it one of the
// tester's expiry times in the past.
func setsPastExpiry(x Exchange) bool {
	return (strings.Contains(strings.ToLower(x.Args[0]), "expire") || x.is("hgetex", "hsetex")) &&
		slices.ContainsFunc(x.Args[2:], func(a string) bool { return a == "0" || strings.HasPrefix(a, "-") })
}

// SortOrderUnspecified reports whether a SORT command is subject to the difference "ties in SORT".
// The names of the tester's sets start with s, after any hash tag.
func SortOrderUnspecified(args []string) bool {
	by := slices.IndexFunc(args, func(a string) bool { return strings.EqualFold(a, "by") })
	if by < 0 || by+1 == len(args) {
		return false
	}
	name := args[1][strings.IndexByte(args[1], '}')+1:]
	return strings.HasPrefix(name, "s") && !strings.Contains(args[by+1], "*") || Has(args, "alpha")
}

// getsKey reports whether a GET pattern of a SORT command can name the key.
func getsKey(args []string, key string) bool {
	for i := 2; i+1 < len(args); i++ {
		prefix, suffix, isPattern := strings.Cut(args[i+1], "*")
		if name, field, _ := strings.Cut(suffix, "->"); field != "" {
			suffix = name
		}
		rest, ok := strings.CutPrefix(key, prefix)
		if strings.EqualFold(args[i], "get") && isPattern && ok && strings.HasSuffix(rest, suffix) {
			return true
		}
	}
	return false
}
