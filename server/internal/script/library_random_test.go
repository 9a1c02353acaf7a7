package script

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// randomScripts pass generated input to library functions.
var randomScripts = []struct {
	snippet  string
	generate func(*generator) string
}{
	{`return cjson.decode(ARGV[1])`, (*generator).json},
	{`local j = cjson.new() j.decode_invalid_numbers(false) return j.decode(ARGV[1])`, (*generator).json},
	{`return cmsgpack.unpack(ARGV[1])`, (*generator).brokenMessage},
	{`return cmsgpack.unpack_limit(ARGV[1], 2, 1)`, (*generator).brokenMessage},
	{`return cmsgpack.pack(cmsgpack.unpack(ARGV[1]))`, (*generator).message},
	{`return cjson.encode(cmsgpack.unpack(ARGV[1]))`, (*generator).message},
	{`local j = cjson.new() j.encode_sparse_array(true) j.encode_invalid_numbers(true) return j.encode((cmsgpack.unpack(ARGV[1])))`, (*generator).message},
	{`return struct.unpack(ARGV[1], string.rep("\1\2\255\254\0\128", 9))`, (*generator).format},
	{`return struct.pack(ARGV[1], 1, -2.5, "3", 2^40, -2^40, "6", 7, 8, 9)`, (*generator).format},
	{`return struct.size(ARGV[1])`, (*generator).format},
	{`local n = struct.unpack("d", ARGV[1]) return cjson.encode(n)`, (*generator).double},
	{`local n = struct.unpack("d", ARGV[1]) local j = cjson.new() j.encode_number_precision(5) return j.encode(n)`, (*generator).double},
	{`local n = struct.unpack("d", ARGV[1]) return cmsgpack.pack(n), struct.pack("fhlLI3", n, n, n, n, n)`, (*generator).double},
	{`local n = struct.unpack("d", ARGV[1]) return bit.tobit(n), bit.tohex(n, n), bit.rol(n, n), bit.arshift(n, n), bit.band(n, -n)`, (*generator).double},
	{`return string.format(ARGV[1], "42", -7, 0.1, 1e15, 2^63, 1/3, -1/0)`, (*generator).textFormat},
	{`return string.format(ARGV[1], "0x1p3", 0, 255, -0.5, 1e-7, 5e22)`, (*generator).textFormat},
	{`local n = struct.unpack("d", ARGV[1]) return tostring(n), string.format("%.3f %e %g %#.5g %.17g %x %d", n, n, n, n, n, n, n)`, (*generator).double},
	{`local n = struct.unpack("d", ARGV[1]) return math.abs(n), math.floor(n), math.ceil(n), math.fmod(n, 7), math.modf(n), math.frexp(n)`, (*generator).double},
	{`return tonumber(ARGV[1]), tonumber(ARGV[1], 16), tonumber(ARGV[1], 2), tonumber(ARGV[1], 36)`, (*generator).number},
	{`return string.find("aab(b(a)-b)1\255\0 xa", ARGV[1], 2)`, (*generator).pattern},
	{`return string.match("abba (a) ab12ab", ARGV[1])`, (*generator).pattern},
	{`return string.gsub("ab(ba) 1a\0b\n-", ARGV[1], "<%0%1>")`, (*generator).pattern},
	{`return string.gsub("ab(ba) 1a\0b\n-", ARGV[1], function(...) return select("#", ...) end)`, (*generator).pattern},
	{`local t = {} for a, b in string.gmatch("ab(ba) 1a\0b\n-", ARGV[1]) do t[#t+1] = a t[#t+1] = b or "" end return table.concat(t, ",")`, (*generator).pattern},
	{`local t = {} for i = 1, #ARGV[1] do t[i] = {string.byte(ARGV[1], i), i} end table.sort(t, function(a, b) return a[1] < b[1] end) ` +
		`for i = 1, #t do t[i] = t[i][2] end return table.concat(t, " ")`, (*generator).json},
}

// TestRandomInputMatchesRedis compares the libraries with a real Redis on random, often invalid
// input.
func TestRandomInputMatchesRedis(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	here, there := evaluateHere(t), evaluateInRedis(t)
	g := &generator{rand.New(rand.NewPCG(seeds.Next(t), 0))}
	for range soak.Size(100, 300) {
		for _, s := range randomScripts {
			script, arg := wrapSnippet(s.snippet), s.generate(g)
			if got, want := here(t, script, arg), there(t, script, arg); got != want {
				t.Errorf("%s\nwith %.300q:\n got %.300s\nwant %.300s", s.snippet, arg, got, want)
			}
		}
	}
}

type generator struct{ *rand.Rand }

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// json generates a string that may be valid JSON.
func (g *generator) json() string {
	text := g.jsonValue(4)
	for range g.IntN(3) {
		at := g.IntN(len(text) + 1)
		text = text[:at] + pick(g, "", " ", "{", "]", ",", ":", `"`, `\`, "0", "-", "e", "x", "\x00", "\xff", "tr") + text[min(len(text), at+g.IntN(2)):]
	}
	return text
}

func (g *generator) jsonValue(depth int) string {
	kind := g.IntN(8)
	if depth == 0 {
		kind = g.IntN(6)
	}
	switch kind {
	case 0, 1:
		return pick(g, "0", "-0", "12", "-1.5e3", "1e400", "0.1", "123456789012345678901", "0x1F", "0x.8p-2", "01", "inf", "-nan", "1e-320", "5E+2", "+1", "1.")
	case 2:
		return pick(g, "true", "false", "null")
	case 3, 4, 5:
		var text strings.Builder
		for range g.IntN(6) {
			text.WriteString(pick(g, "a", "é", "\n", `\n`, `\"`, `\/`, `\u00e9`, `\ud83d\ude00`, `\ud83d`, `\u0000`, `\uFFfd`, "\x80", `\q`[:g.IntN(3)]))
		}
		return `"` + text.String() + `"`
	}
	var parts []string
	for range g.IntN(4) {
		parts = append(parts, g.jsonValue(depth-1))
	}
	if kind == 6 {
		return "[" + strings.Join(parts, " ,") + "]"
	}
	for i, part := range parts {
		parts[i] = pick(g, `"a"`, `"b"`, `"1"`, `""`) + ": " + part
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// double generates the eight bytes of a float64.
func (g *generator) double() string {
	f := pick(g,
		math.Float64frombits(g.Uint64()),
		float64(int64(g.Uint64())>>g.IntN(64)),
		float64(int32(g.Uint32()))/float64(int(1)<<g.IntN(32)),
		math.Trunc(g.NormFloat64()*1e6)/1e3,
		math.Pow(10, float64(g.IntN(40)-20)),
		float64(g.IntN(3)),
		math.Inf(1-2*g.IntN(2)))
	if math.IsNaN(f) || g.IntN(20) == 0 {
		// The interpreter keeps the sign of a NaN but not its payload.
		const quietNaN = 0x7ff8 << 48
		f = math.Copysign(math.Float64frombits(quietNaN), f)
	}
	return string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(f)))
}

// message generates a MessagePack value. Its maps have at most one entry, because their order is
// unspecified.
func (g *generator) message() string { return g.messageValue(4) }

func (g *generator) messageValue(depth int) string {
	kind := g.IntN(10)
	if depth == 0 {
		kind = g.IntN(7)
	}
	switch kind {
	case 0, 1:
		return string([]byte{byte(g.IntN(0x80+0x20) - 0x20)})
	case 2, 3:
		double := []byte(g.double())
		for i, j := 0, 7; i < j; i, j = i+1, j-1 {
			double[i], double[j] = double[j], double[i]
		}
		return string([]byte{pick[byte](g, msgFloat64, msgInt64, msgUint64)}) + string(double)
	case 4:
		return pick(g, "\xc0", "\xc2", "\xc3")
	case 5, 6:
		return pick(g, "\xa0", "\xa1x", "\xa3\x00\xff/", "\xd9\x01y", "\xda\x00\x01z", "\xdb\x00\x00\x00\x02\n\"")
	case 7:
		if g.IntN(3) == 0 {
			return "\x80"
		}
		return "\x81" + pick(g, "\xa1k", "\x01", "\x02", "\x0b", "\x00", "\xff", "\xc3", "\xca\x3f\xc0\x00\x00") + g.messageValue(depth-1)
	}
	n := g.IntN(6)
	text := string([]byte{byte(msgFixArray + n)})
	for range n {
		text += g.messageValue(depth - 1)
	}
	return text
}

// brokenMessage generates MessagePack values with corrupt bytes.
func (g *generator) brokenMessage() string {
	text := []byte(g.message() + g.message())
	for range g.IntN(3) {
		text[g.IntN(len(text))] = byte(g.Uint32())
	}
	return string(text[:len(text)-min(len(text), g.IntN(3))])
}

// format generates a format for the struct library.
func (g *generator) format() string {
	var text strings.Builder
	for range g.IntN(8) {
		text.WriteString(pick(g, "b", "B", "h", "H", "l", "L", "T", "i", "I", "i3", "I5", "i9", "i16", "f", "d", "s", "c", "c3", "c0", "Bc0", "x", " ", "<", ">", "!", "!2", "!4", "!16", "q", "i33", "!3"))
	}
	return text.String()
}

// textFormat generates a format for string.format.
func (g *generator) textFormat() string {
	var text strings.Builder
	for range 1 + g.IntN(4) {
		text.WriteString(pick(g, "", "", "x", "%%") + "%")
		for range g.IntN(3) {
			text.WriteString(pick(g, "-", "+", " ", "#", "0"))
		}
		text.WriteString(pick(g, "", "", "1", "7", "25") + pick(g, "", "", ".", ".0", ".1", ".5", ".20"))
		text.WriteString(pick(g, "d", "i", "u", "x", "X", "o", "c", "e", "E", "f", "g", "G", "g", "s", "q", "s", "d", "%", "k"))
	}
	return text.String()
}

// number generates a string that may be a valid number.
func (g *generator) number() string {
	var text strings.Builder
	for range g.IntN(6) {
		text.WriteString(pick(g, "", " ", "0", "1", "12", "0x", "f", "e", "p", ".", "-", "+", "99999999999", "\t", "\x00", "inf", "z"))
	}
	return text.String()
}

// pattern generates a Lua pattern that may be malformed.
func (g *generator) pattern() string {
	var text strings.Builder
	for range 1 + g.IntN(5) {
		text.WriteString(pick(g, "a", "b", "ab", ".", "%a", "%d", "%W", "%s", "[ab]", "[^a]", "[a-c%d]", "[]a]", "[%a-]", "%(", "%b()", "%f[%a]", "%f[%z]",
			"(a)", "(.-)", "(%a*)", "()", "(", ")", "%1", "%2", "^", "$", "%", "[", "-", "%z", "\xff", "x?"))
		text.WriteString(pick(g, "", "", "", "*", "+", "-", "?"))
	}
	return text.String()
}
