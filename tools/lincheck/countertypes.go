package lincheck

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// counterType describes a kind that is modelled as a counter of the values added to it. A write is
// a transaction that creates the key if necessary, adds a unique number, and reads the count. In
// the commands, KEY and VALUE are placeholders.
type counterType struct {
	create, add, count string
	// field names the count if the reply is a list of fields.
	field string
}

// padding makes documents and arrays outgrow their meta record within an object's history.
var padding = strings.Repeat("x", 100)

var counterTypes = map[kind]counterType{
	document:    {create: "JSON.SET KEY $ [] NX", add: `JSON.ARRAPPEND KEY . "VALUE` + padding + `"`, count: "JSON.ARRLEN KEY"},
	series:      {add: "TS.ADD KEY VALUE VALUE", count: "TS.INFO KEY", field: "totalSamples"},
	array:       {add: "ARSET KEY VALUE " + padding, count: "ARCOUNT KEY"},
	bloom:       {add: "BF.INSERT KEY CAPACITY 100 ERROR 1e-12 ITEMS VALUE", count: "BF.CARD KEY"},
	cuckoo:      {add: "CF.INSERT KEY CAPACITY 4000 ITEMS VALUE", count: "CF.INFO KEY", field: "Number of items inserted"},
	countMin:    {create: "CMS.INITBYDIM KEY 500 3", add: "CMS.INCRBY KEY item 1", count: "CMS.QUERY KEY item"},
	topK:        {create: "TOPK.RESERVE KEY 3 200 3 0.9", add: "TOPK.ADD KEY item", count: "TOPK.COUNT KEY item"},
	tDigest:     {create: "TDIGEST.CREATE KEY COMPRESSION 20", add: "TDIGEST.ADD KEY VALUE", count: "TDIGEST.INFO KEY", field: "Observations"},
	vectorSet:   {add: "VADD KEY values 2 1 VALUE VALUE", count: "VCARD KEY"},
	suggestions: {add: "FT.SUGADD KEY VALUE 1", count: "FT.SUGLEN KEY"},
}

func (t counterType) commands(key string, op operation) (commands [][]string) {
	templates := []string{t.create, t.add, t.count}
	if op.action == read {
		templates = templates[2:]
	}
	fill := strings.NewReplacer("KEY", key, "VALUE", op.value)
	for _, template := range templates {
		if template != "" {
			commands = append(commands, strings.Fields(fill.Replace(template)))
		}
	}
	return commands
}

// observe returns the count in a reply, or "" for a missing key, as GET does for a counter.
func (t counterType) observe(v wire.Value) string {
	if v.IsError() {
		return ""
	}
	text := v.Text
	if elems := v.Strings(); t.field != "" {
		text = elems[slices.Index(elems, t.field)+1]
	} else if len(elems) > 0 {
		text = elems[0]
	}
	if text == "0" {
		return ""
	}
	return text
}

// reportsExistence reports whether an error says that a counterType's key already exists, or does
// not.
func reportsExistence(text string) bool {
	return strings.HasSuffix(text, "key already exists") || strings.HasSuffix(text, "key does not exist") || text == "ERR not found"
}
