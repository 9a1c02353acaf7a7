package server

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/tools/soak"
)

// many is the number of elements in a large value, and of repetitions of a variadic argument. This
// many elements exceed command.MaxWeight, however small they are.
var many = soak.Size(17_000, 30_000)

// values lists the large values by command group, each with the command that returns its size.
// Their elements are numbers starting at 0.
var values = map[string]struct{ key, size string }{
	"string":       {"string", "STRLEN"},
	"bitmap":       {"string", "STRLEN"},
	"array":        {"array", "ARCOUNT"},
	"list":         {"list", "LLEN"},
	"set":          {"set", "SCARD"},
	"hash":         {"hash", "HLEN"},
	"search":       {"document", "HLEN"},
	"sorted-set":   {"zset", "ZCARD"},
	"geo":          {"zset", "ZCARD"},
	"generic":      {"zset", "ZCARD"},
	"server":       {"zset", "ZCARD"},
	"transactions": {"zset", "ZCARD"},
	"scripting":    {"zset", "ZCARD"},
	"timeseries":   {"series", "EXISTS"},
	"stream":       {"stream", "XLEN"},
	"bf":           {"bloom", "BF.CARD"},
	"cf":           {"cuckoo", "EXISTS"},
	"json":         {"json", "JSON.ARRLEN"},
	"hyperloglog":  {"hll", "EXISTS"},
	"cms":          {"cms", "EXISTS"},
	"topk":         {"topk", "EXISTS"},
	"tdigest":      {"tdigest", "EXISTS"},
	"vector_set":   {"vectorset", "VCARD"},
	"suggestion":   {"suggestions", "FT.SUGLEN"},
}

// vectorDim is the dimension of the large vector set.
const vectorDim = 256

// payload is a placeholder for the DUMP of a large value.
const payload = "(payload)"

// argValues holds the arguments that cannot be derived from their name and type, by command ("" for
// all) and name.
var argValues = map[string]string{
	"bitop operation": "OR", "pfdebug subcommand": "encoding", "restore key": "made", "restore-asking key": "made", "xgroup|create groupname": "new",
	"incr key": "new", "incrby key": "new", "incrbyfloat key": "new", "decr key": "new", "decrby key": "new", "increx key": "new",
	"zrange start": "0", "zrange stop": "-1", "zrangestore min": "0", "zrangestore max": "-1", "xautoclaim start": "0",
	"xreadgroup id": "0", "xread id": "0", "cairn.unstage id": "1",
	"ts.create key": "made", "from-timestamp": "-", "to-timestamp": "+", "ts.del key": "kept-series", "cairn.tslink links": "",
	"ts.createrule destination": "kept-series", "ts.deleterule destination": "kept-series", "aggregator": "avg", "bucket-duration": "1",
	"bf.reserve key": "made", "error_rate": "0.01", "bf.reserve capacity": "1000000000", "cf.reserve key": "made", "cf.reserve capacity": "1000000000",
	"bf.scandump iterator": "1", "bf.loadchunk iterator": "900001", "bf.loadchunk data": strings.Repeat("x", 900_000),
	"cf.scandump iterator": "1", "cf.loadchunk iterator": "900001", "cf.loadchunk data": strings.Repeat("x", 900_000),

	"path": "$", "json.get path": "$..*", "json.numincrby path": "$[*]", "json.nummultby path": "$[*]", "json.numpowby path": "$[*]",
	"json.set value": "[" + strings.Repeat("0.5,", 1<<19) + "1]", "json.merge value": "{}", "json.mset value": "1",
	"json.arrappend value": "1", "json.arrinsert value": "1", "json.arrindex value": "-1", "json.strappend value": `"s"`,
	"json.strappend key": "json-string", "json.strlen key": "json-string", "json.objlen key": "json-object", "json.objkeys key": "json-object",
	"ardelrange end": "99999", "argetrange end": "999999", "argrep start": "-", "argrep end": "+", "argrep string": "1",
	"arop end": "999999", "arscan end": "999999", "arring size": "20000",
	"tdigest.create key": "made", "tdigest.add value": "1", "tdigest.quantile quantile": "0.5", "high_cut_quantile": "1",
	"tdigest.merge source": "tdigest", "topk.reserve key": "made", "topk.reserve topk": "1000000",
	"cms.initbydim key": "made", "cms.initbydim depth": "5", "cms.merge destination": "cms", "cms.merge source": "cms", "cms.merge weight": "0",
	"cms.initbyprob key": "made", "cms.initbyprob error": "0.000001", "cms.initbyprob probability": "0.01",
	"vadd blob": strings.Repeat("1234", vectorDim), "vrange start": "-", "vrange end": "+", "ft.sugget prefix": "", "ft.sugadd score": "1",
	"ft.add key": "made", "ft.add score": "1", "ft.add index": "documents", "ft.get index": "documents", "ft.mget index": "documents", "ft.del index": "documents",

	"destination": "made", "destkey": "made", "newkey": "made", "dst": "made",
	"group": "group", "groupname": "group", "consumer": "consumer", "consumername": "consumer", "encoding": "u8", "threshold": "1", "db": "1",
	"function": "called", "function-code": "#!lua name=l\nredis.register_function{function_name='called', callback=function() return 1 end, flags={'no-writes'}}",
	"script": "return 1", "sha1": "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "serialized-value": payload, "last-id": "9-9", "min-idle-time": "0",
	"stop": "-1", "end": "-1", "count": strconv.Itoa(many), "numkeys": strconv.Itoa(many), "numfields": strconv.Itoa(many), "nummembers": strconv.Itoa(many), "numids": strconv.Itoa(many), "num-members": strconv.Itoa(many),
	"seconds": "100000", "milliseconds": "100000000", "timeout": "1", "radius": "30000000", "width": "30000000", "height": "30000000",
	"longitude": "1", "latitude": "1", "maxsize": "10000",
}

// largest builds a command's largest ordinary request from the command table: it uses a large value
// and repeats every variadic argument.
func largest(cmd *command.Command) []string {
	g := generator{cmd: cmd, request: strings.Split(cmd.Name, "|")}
	for _, a := range cmd.Args {
		g.add(a, 0)
	}
	return g.request
}

type generator struct {
	cmd     *command.Command
	request []string
	keys    int
	repeats bool // inside a repeated argument; nested arguments are not repeated
}

// add appends the i-th instance of an argument.
func (g *generator) add(a arg.Doc, i int) {
	if a.Optional && (!a.Multiple || a.Type == "pattern") && !counts(a) {
		return
	}
	times := 1
	if a.Multiple && !g.repeats && g.cmd.Name != "xread" && g.cmd.Name != "xreadgroup" { // these need as many keys as IDs
		times = many
		if g.cmd.Name == "argrep" {
			times = 250 // the maximum number of predicates
		}
		g.repeats = true
		defer func() { g.repeats = false }()
	}
	for n := range times {
		if a.Token != "" && (n == 0 || a.MultipleToken) {
			g.request = append(g.request, a.Token)
		}
		switch a.Type {
		case "pure-token":
		case "block":
			for _, part := range a.Args {
				g.add(part, max(i, n))
			}
		case "oneof":
			g.add(a.Args[0], max(i, n))
		default:
			g.request = append(g.request, g.value(a, max(i, n)))
		}
	}
}

// counts reports whether an optional argument specifies how many elements to return or keep, or
// where to start.
func counts(a arg.Doc) bool {
	return a.Name == "count" && a.Token != "LIMIT" || a.Name == "maxsize" || a.Name == "filters" || a.Name == "from" || a.Type == "block" && a.Args[0].Name == "count"
}

func (g *generator) value(a arg.Doc, i int) string {
	if v, ok := argValues[g.cmd.Name+" "+a.Name]; ok {
		return v
	}
	lowest, highest := "-", "+" // of members, or of a stream
	if a.Type == "double" {
		lowest, highest = "-inf", "+inf"
	}
	stream := g.cmd.Group == "stream"
	switch {
	case a.Name == "min" || stream && a.Name == "start":
		return lowest
	case a.Name == "max" || stream && a.Name == "end":
		return highest
	case stream && a.Name == "id":
		return "1-" + strconv.Itoa(i+1)
	case a.Type == "string" && slices.Contains([]string{"value", "message"}, a.Name) && i == 0 && g.cmd.Group != "hash":
		return strings.Repeat("x", 4<<20)
	}
	if v, ok := argValues[a.Name]; ok {
		return v
	}
	switch a.Type {
	case "key":
		if g.keys++; g.keys == 1 {
			return values[g.cmd.Group].key
		}
		return "absent-" + g.cmd.Group + strconv.Itoa(i)
	case "pattern":
		return "*"
	case "unix-time":
		if strings.HasSuffix(a.Name, "-seconds") {
			return "9999999999"
		}
		return "9999999999999"
	}
	return strconv.Itoa(i)
}
