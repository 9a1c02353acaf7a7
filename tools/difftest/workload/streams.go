package workload

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// streamLines holds the stream templates. IDs never come from a clock; most are 9-<n>, so that
// commands find each other's entries. BLOCK never waits for long. XSETID only moves forward and
// copies are never written, because Redis 7.0 neither checks an ID against the maximum deleted ID
// nor copies that maximum.
var streamLines = []string{
	"9 XADD <stream> <newid> (<word> <value>)+",
	"7 XADD <stream> <newid> <xfield> <word>",
	"3 XADD <stream> (NOMKSTREAM|MAXLEN <trimto>|MAXLEN = <trimto>|MINID <xid>|MINID = <xid>) <newid> <xfield> <word>",
	"4 XADD <stream> (MAXLEN ~ <trimto>|MINID ~ <xid>) [LIMIT <trimto>] <newid> <xfield> <word>",
	"1 XADD <stream> (NOMKSTREAM|MAXLEN [~] <trimto>|MINID [~] <xid>|LIMIT <trimto>)* <newid> <xfield>+",
	"1 XLEN <stream>",
	"4 XRANGE <stream> <xfrom> <xto> [COUNT <trimto>]",
	"4 XREVRANGE <stream> <xto> <xfrom> [COUNT <trimto>]",
	"2 XREAD [COUNT <trimto>] STREAMS <stream> (<xid>|$|@8v +)",
	"1 XREAD BLOCK (1|2) STREAMS <stream> (<xid>|$)",
	"1 XREADGROUP GROUP <group> <consumer> BLOCK (1|2) STREAMS <stream> >",
	"2 XREAD (COUNT <trimto>|BLOCK <edge>|NOACK|GROUP <group> <consumer>)* STREAMS <stream> <stream> <xid> (<xid>|$|>)",
	"4 XDEL <stream> <xold>+",
	"3 XTRIM <stream> (MAXLEN|MINID|MAXLEN =) <trimto>",
	"3 XTRIM <stream> (MINID|MINID =|MINID ~) <xid>",
	"4 XTRIM <stream> MAXLEN ~ <trimto> [LIMIT <trimto>]",
	"1 XTRIM <stream> (MAXLEN [~] <trimto>|MINID [~] <xid>|LIMIT <trimto>)*",
	"3 @8 XADD <stream> (KEEPREF|DELREF|ACKED) (MAXLEN [~] <trimto>|MINID [~] <xid>) <newid> <xfield> <word>",
	"3 @8 XTRIM <stream> (MAXLEN [~] <trimto>|MINID [~] <xid>) (KEEPREF|DELREF|ACKED)+",
	"3 @8 XDELEX <stream> (KEEPREF|DELREF|ACKED)* IDS #<xlow>+",
	"4 @8 XACKDEL <stream> <group> (KEEPREF|DELREF|ACKED)* IDS #<xlow>+",
	"4 @8 XNACK <stream> <group> (SILENT|FAIL|FATAL) IDS #<xlow>+ (RETRYCOUNT <trimto>|FORCE)*",
	"3 @8 XREADGROUP GROUP <group> <consumer> [COUNT <trimto>] CLAIM <minidle> [NOACK] STREAMS <stream> (>|>|>|<xid>)",
	"1 @8 XCFGSET (<stream>|<future>) (IDMP-DURATION (1000|86400|86401|0)|IDMP-MAXSIZE <trimto>)*",
	"1 @8 XIDMPRECORD (<stream> <producer> <token> <xlow>|<future> <producer> <token> (99999999999999-0|99999999999999-1))",
	"1 @8 XADD <stream> (IDMP <producer> <token>|IDMPAUTO <producer>)+ <newid> <xfield> <word>",
	"2 XADD <future> " + futureID + " <xfield> <token>",
	"5 XADD <future> NOMKSTREAM [(@8 IDMP <producer> <token>|@8 IDMPAUTO <producer>)] <autoid> <xfield> <token>",
	"1 (XINFO STREAM <future>|XRANGE <future> - +)",
	"1 XSETID <stream> <xset> (ENTRIESADDED <trimto>|MAXDELETEDID <xid>)*",
	"9 XGROUP CREATE <stream> g0 (0|0|<xid>|$) MKSTREAM",
	"3 XGROUP CREATE <stream> <group> (<xid>|$|0) (MKSTREAM|ENTRIESREAD <trimto>)*",
	"2 XGROUP SETID <stream> <group> (<xid>|$|0) [ENTRIESREAD <trimto>]",
	"1 (XGROUP DESTROY <stream> <group>|XGROUP DELCONSUMER <stream> <group> <consumer>)",
	"1 XGROUP CREATECONSUMER <stream> <group> <consumer>",
	"1 XGROUP (<edge>|CREATE|SETID|DESTROY) <stream> <group>",
	"9 XREADGROUP GROUP <group> <consumer> [COUNT <trimto>] [NOACK] STREAMS <stream> >",
	"4 XREADGROUP GROUP <group> <consumer> [COUNT <trimto>] [NOACK] STREAMS <stream> <xid>",
	"2 XREADGROUP GROUP <group> <consumer> (COUNT <trimto>|BLOCK <edge>|NOACK)* STREAMS <stream> <stream> (<xid>|>|$) (<xid>|>)",
	"1 XREADGROUP (GROUP <group> <consumer>|COUNT <trimto>|NOACK)* STREAMS <stream>+ (<xid>|>)+",
	"6 XACK <stream> <group> <xid>+",
	"3 XPENDING <stream> <group>",
	"5 XPENDING <stream> <group> [IDLE (0|-1|99999999)] <xfrom> <xto> <trimto> [<consumer>]",
	"1 XPENDING <stream> <group> <edge>*",
	"5 XCLAIM <stream> <group> <consumer> <minidle> <xid>+ (IDLE <minidle>|TIME <past>|RETRYCOUNT <trimto>|FORCE|JUSTID|LASTID <xid>)*",
	"3 XCLAIM <stream> <group> <consumer> 0 <xid>+ FORCE [JUSTID]",
	"5 XAUTOCLAIM <stream> <group> <consumer> <minidle> <xfrom> (COUNT <trimto>|JUSTID)*",
	"2 XINFO STREAM <stream>",
	"2 XINFO STREAM <stream> FULL [COUNT <trimto>]",
	"1 XINFO STREAM <stream> <edge> [COUNT <trimto>]",
	"3 XINFO GROUPS <stream>",
	"2 XINFO CONSUMERS <stream> <group>",
	"1 (XINFO <edge> <stream>|XINFO HELP|XGROUP HELP)",
	"1 (DEL <stream>|(DEL <stream>|DEL <stream>|SET <stream> <word>)|(TYPE|TTL|OBJECT ENCODING|PERSIST|TOUCH) <stream>)",
	"1 EXPIRE <stream> <seconds>",
	"1 (RENAME|RENAMENX) <stream> <stream>",
	"1 COPY <stream> <copied> REPLACE",
	"1 (XLEN <copied>|XRANGE <copied> - +|XREVRANGE <copied> <xto> <xfrom>|XPENDING <copied> <group> - + 9|XINFO CONSUMERS <copied> <group>)",
	"1 CONFIG SET stream-node-max-entries (1|2|5|100|0)",
	"1 CONFIG SET stream-node-max-bytes (0|60|200|4096)",
}

// futureStream starts with futureID, so that XADD * does not depend on the clock.
const (
	futureStream = "xf"
	futureID     = "99999999999999-0"
)

func init() { maps.Copy(pools, streamPools()) }

func streamPools() map[string][]string {
	numbers := func(form string, from, to int) (ids []string) {
		for n := from; n < to; n++ {
			ids = append(ids, fmt.Sprintf(form, n))
		}
		return ids
	}
	edgeCases := []string{"-", "+", "0", "0-0", "9", "10", "8-3", "10-1", "5-", "-5", "5-x", "1-1-1", "", "abc", "(", "(9-3", "009-4", " 9-4", "9- 4", "+9-4", "9-+4",
		"18446744073709551615", "18446744073709551616-1", "18446744073709551615-18446744073709551615", "9-18446744073709551615", "9-\x00", strings.Repeat("9", 130)}
	ids := slices.Concat(numbers("9-%d", 0, 120), edgeCases[:12])
	return map[string][]string{
		"stream":   {"x0", "x1", "x2", "{t}x"},
		"copied":   {"y0"},
		"clocked":  {"t0", "t1"}, // their IDs come from the clock
		"future":   {futureStream},
		"autoid":   {"*"},
		"group":    slices.Concat(slices.Repeat([]string{"g0"}, 12), []string{"g1", "g1", "g1", "g2", "g\x00\xff", ""}),
		"consumer": {"c0", "c1", "c2", ""},
		"xfield":   {"f", "f", "f", "field", "12", "-1", ""},
		"newid": slices.Concat(slices.Repeat([]string{"9-*"}, 200), numbers("9-%d", 1, 30), slices.Repeat([]string{"8-*"}, 3),
			[]string{"10-*", "0-*", "0-0", "0-1", "9-18446744073709551615", "18446744073709551615-18446744073709551614"}, edgeCases[10:16]),
		"xid":      slices.Concat(ids, ids, edgeCases),
		"xfrom":    slices.Concat(slices.Repeat([]string{"-"}, 30), numbers("9-%d", 0, 40), numbers("(9-%d", 0, 10), edgeCases),
		"xto":      slices.Concat(slices.Repeat([]string{"+"}, 30), numbers("9-%d", 20, 90), numbers("(9-%d", 0, 10), edgeCases, []string{"(0-0", "(-"}),
		"xold":     slices.Concat(numbers("9-%d", 0, 120), numbers("9-%d", 0, 120), []string{"-", "+", "0", "8-3", "5-", "-5", "abc", "", " 9-4", "9- 4"}),
		"xlow":     slices.Concat(numbers("9-%d", 0, 12), numbers("9-%d", 0, 12), numbers("9-%d", 0, 40), edgeCases[:4]),
		"producer": {"p0", "p0", "p0", "p1", "p\x00", ""},
		"xset":     slices.Concat(numbers("9-%d", 121, 140), []string{"-", "+", "", "abc", "5-"}),
		"trimto":   slices.Concat(numbers("%d", 0, 30), []string{"100", "1000", "-1", "abc", "", "9223372036854775808", "1.5"}),
		"minidle":  {"0", "0", "0", "-1", "99999999", "99999999", "abc"},
		"past":     {"0", "1000", "1000000", "-1", "9223372036854775807", "x"},
	}
}
