package differences

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// fieldCommands are the hash commands with a FIELDS argument.
var fieldCommands = strings.Fields("hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl")

// hasSeveralClientIDs reports whether the oracle rejected a CLIENT KILL in which two numbers follow
// ID.
func hasSeveralClientIDs(x Exchange) bool {
	if !Is(x.Args, "client", "kill") || !fails(x.Oracle, "syntax error") {
		return false
	}
	for i := 2; i+2 < len(x.Args); i++ {
		if _, err := strconv.ParseInt(x.Args[i+2], 10, 64); err == nil && strings.EqualFold(x.Args[i], "id") {
			return true
		}
	}
	return false
}

// cursorStartsWith reports whether the cursor of a scan starts with one of the characters in
// first. An empty string in first matches an empty cursor.
func cursorStartsWith(args []string, first ...string) bool {
	cursor := args[1]
	if !Is(args, "scan") {
		cursor = args[2]
	}
	return slices.Contains(first, cursor[:min(1, len(cursor))])
}

// lastDB returns the value of the last DB option of COPY, or "" if there is none.
func lastDB(args []string) string {
	for i := len(args) - 2; i >= 3; i-- {
		if strings.EqualFold(args[i], "db") {
			return args[i+1]
		}
	}
	return ""
}

// NegativeOffset reports whether LIMIT is followed by a negative number.
func NegativeOffset(args []string) bool {
	for i := 2; i < len(args); i++ {
		if strings.EqualFold(args[i-1], "limit") && strings.HasPrefix(args[i], "-") {
			return true
		}
	}
	return false
}

// lenientFloat reports whether only strtod accepts the number.
func lenientFloat(s string) bool {
	s = strings.TrimPrefix(s, "(")
	return s == "" || strings.HasPrefix(s, "0x") || strings.HasPrefix(s, " ") || strings.Contains(s, "\x00")
}

// sameErrorCodes compares two replies. For errors, it compares only the first word.
func sameErrorCodes(a, b wire.Value) bool {
	if a.IsError() && b.IsError() {
		codeA, _, _ := strings.Cut(a.Text, " ")
		codeB, _, _ := strings.Cut(b.Text, " ")
		return codeA == codeB
	}
	return a.Kind == b.Kind && a.Null == b.Null && a.Text == b.Text && slices.EqualFunc(a.Elems, b.Elems, sameErrorCodes)
}

// omitsLastEntry reports whether two replies of XREAD are equal, except that the oracle omits
// streams for which Cairn returns one entry for the ID +.
func omitsLastEntry(x Exchange) bool {
	if !x.is("xread") || x.Oracle.IsError() || x.Cairn.IsError() {
		return false
	}
	streams := func(v wire.Value) (flat []wire.Value) { // keys alternate with entries, as in RESP3
		if v.Kind == '%' {
			return v.Elems
		}
		for _, pair := range v.Elems {
			flat = append(flat, pair.Elems...)
		}
		return flat
	}
	operands := x.Args[1+slices.IndexFunc(x.Args, func(a string) bool { return strings.EqualFold(a, "streams") }):]
	names, ids := operands[:len(operands)/2], operands[len(operands)/2:]
	theirs, ours := streams(x.Oracle), streams(x.Cairn)
	for ; len(ours) >= 2; ours = ours[2:] {
		if len(theirs) >= 2 && slices.EqualFunc(theirs[:2], ours[:2], wire.Value.Equal) {
			theirs = theirs[2:]
		} else if i := slices.Index(names, ours[0].Text); i < 0 || ids[i] != "+" || len(ours[1].Elems) != 1 {
			return false
		}
	}
	return len(theirs) == 0
}

// storedScoreCommands return scores without computing them.
var storedScoreCommands = strings.Fields(`bzmpop bzpopmax bzpopmin zmpop zmscore zpopmax zpopmin zrange zrangebyscore
	zrank zrevrange zrevrangebyscore zrevrank zscore`)

// equalButForNegativeZero reports whether two replies are equal if a may have -0 where b has 0.
func equalButForNegativeZero(a, b wire.Value) bool {
	return a.Kind == b.Kind && a.Null == b.Null && (a.Text == b.Text || a.Text == "-0" && b.Text == "0") &&
		slices.EqualFunc(a.Elems, b.Elems, equalButForNegativeZero)
}

// polygonWidth returns the degrees of longitude that the corners after BYPOLYGON span, or a
// negative number if there are none.
func polygonWidth(args []string) float64 {
	west, east := 180.0, -180.0
	at := slices.IndexFunc(args, func(a string) bool { return strings.EqualFold(a, "bypolygon") })
	for i := at + 2; at > 0 && i < len(args); i += 2 {
		lon, err := strconv.ParseFloat(args[i], 64)
		if err != nil {
			break
		}
		west, east = min(west, lon), max(east, lon)
	}
	return east - west
}
