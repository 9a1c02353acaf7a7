package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// tableType describes a type that is modelled as a table from small numbers to positive numbers.
// Each type has a small key, which stays in its meta record, and a large one, which outgrows it.
type tableType struct {
	name string
	// create holds the commands that create the small and the large key, and fail if it exists.
	create [2]string
	// write changes a row. In the commands, KEY, ROW and VALUE are placeholders.
	write string
	// update returns a row's value after a write.
	update func(old, value int) int
	// read returns all rows; ROWS expands to their numbers. parse converts the reply.
	read  string
	parse func(v wire.Value) (map[int]int, error)
	// oneRow is set if only the number of writes can be read back.
	oneRow bool
}

// tableRows is the number of rows of the small and the large key.
var tableRows = [2]int{8, 200}

func overwrite(_, value int) int { return value }
func increment(old, _ int) int   { return old + 1 }
func setPresent(_, _ int) int    { return 1 }

// padding makes a large document or array outgrow its meta record after a few writes.
var padding = strings.Repeat("x", 400)

// The filters and sketches are sized so that the rows do not collide.
var tableTypes = []tableType{{
	name: "json", create: [2]string{"JSON.SET KEY $ {} NX", "JSON.SET KEY $ {} NX"},
	write: `JSON.SET KEY $["ROW"] [VALUE,"` + padding + `"]`, update: overwrite, read: "JSON.GET KEY", parse: parseDocument,
}, {
	name: "series", write: "TS.ADD KEY ROW VALUE ON_DUPLICATE LAST", update: overwrite, read: "TS.RANGE KEY - +", parse: parsePairs,
}, {
	name: "array", write: "ARSET KEY ROW VALUE" + padding, update: overwrite, read: "ARSCAN KEY 0 1000", parse: parsePairs,
}, {
	name: "bloom", create: [2]string{"BF.RESERVE KEY 1e-9 4", "BF.RESERVE KEY 1e-9 1000"},
	write: "BF.ADD KEY ROW", update: setPresent, read: "BF.MEXISTS KEY ROWS", parse: parseColumn,
}, {
	name: "cuckoo", create: [2]string{"CF.RESERVE KEY 1000", "CF.RESERVE KEY 500000"},
	write: "CF.ADDNX KEY ROW", update: setPresent, read: "CF.MEXISTS KEY ROWS", parse: parseColumn,
}, {
	name: "cms", create: [2]string{"CMS.INITBYDIM KEY 64 7", "CMS.INITBYDIM KEY 5000 7"},
	write: "CMS.INCRBY KEY ROW 1", update: increment, read: "CMS.QUERY KEY ROWS", parse: parseColumn,
}, {
	name: "topk", create: [2]string{"TOPK.RESERVE KEY 8 50 5 0.9", "TOPK.RESERVE KEY 200 5000 7 0.9"},
	write: "TOPK.ADD KEY ROW", update: increment, read: "TOPK.COUNT KEY ROWS", parse: parseColumn,
}, {
	name: "tdigest", create: [2]string{"TDIGEST.CREATE KEY", "TDIGEST.CREATE KEY COMPRESSION 10"},
	write: "TDIGEST.ADD KEY VALUE", update: increment, read: "TDIGEST.INFO KEY", parse: parseObservations, oneRow: true,
}, {
	name: "vectorset", write: "VADD KEY values 2 1 VALUE ROW SETATTR VALUE", update: overwrite,
	read: "VSIM KEY VALUES 2 1 1 COUNT 1000 WITHATTRIBS", parse: parseFlatPairs,
}, {
	name: "suggest", write: "FT.SUGADD KEY sROW 1 PAYLOAD VALUE", update: overwrite,
	read: "FT.SUGGET KEY s MAX 1000 WITHPAYLOADS", parse: parseFlatPairs,
}}

func (w *worker) tableKey(t *tableType, size int) string {
	return fmt.Sprintf("w%d:%s%d", w.id, t.name, size)
}

// table returns a random write to a key of one of the tableTypes.
func (w *worker) table() operation {
	t, size := &tableTypes[w.rng.IntN(len(tableTypes))], w.rng.IntN(len(tableRows))
	k, row, value := w.tableKey(t, size), w.rng.IntN(tableRows[size]), 1+w.rng.IntN(1e6)
	if w.rng.IntN(400) == 0 {
		return operation{[][]string{{"DEL", k}}, func(m map[string]string) string { delete(m, k); return "" }}
	}
	if t.oneRow {
		row = 0
	}
	fill := strings.NewReplacer("KEY", k, "ROW", strconv.Itoa(row), "VALUE", strconv.Itoa(value))
	commands := [][]string{strings.Fields(fill.Replace(t.write))}
	if create := t.create[size]; create != "" {
		commands = [][]string{{"MULTI"}, strings.Fields(fill.Replace(create)), commands[0], {"EXEC"}}
	}
	return operation{commands, func(m map[string]string) string {
		column := strings.Split(m[k], ",")
		if m[k] == "" {
			column = slices.Repeat([]string{"0"}, tableRows[size])
		}
		old, _ := strconv.Atoi(column[row]) // the model holds only numbers
		column[row] = strconv.Itoa(t.update(old, value))
		m[k] = strings.Join(column, ",")
		return ""
	}}
}

// readTables adds the stored contents of the worker's keys of the tableTypes to stored.
func (w *worker) readTables(c *wire.Conn, stored map[string]string) error {
	for i := range tableTypes {
		for size, rows := range tableRows {
			k := w.tableKey(&tableTypes[i], size)
			v, err := c.Must("EXISTS", k)
			if err == nil && v.Int() == 1 {
				stored[k], err = tableTypes[i].readKey(c, k, rows)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", k, err)
			}
		}
	}
	return nil
}

// readKey returns the rows of a key in the model's representation.
func (t *tableType) readKey(c *wire.Conn, k string, rows int) (string, error) {
	column := make([]string, rows)
	for row := range column {
		column[row] = strconv.Itoa(row)
	}
	v, err := c.Must(strings.Fields(strings.NewReplacer("KEY", k, "ROWS", strings.Join(column, " ")).Replace(t.read))...)
	if err != nil {
		return "", err
	}
	values, err := t.parse(v)
	for row := range column {
		column[row] = strconv.Itoa(values[row])
		delete(values, row)
	}
	if err == nil && len(values) > 0 {
		err = fmt.Errorf("rows that were never written: %v", values)
	}
	return strings.Join(column, ","), err
}

func parseDocument(v wire.Value) (map[int]int, error) {
	var members map[int][2]any
	if err := json.Unmarshal([]byte(v.Text), &members); err != nil {
		return nil, err
	}
	values := make(map[int]int)
	for row, member := range members {
		value, ok := member[0].(float64)
		if !ok || member[1] != padding {
			return nil, fmt.Errorf("member %d is %v", row, member)
		}
		values[row] = int(value)
	}
	return values, nil
}

// parseFlatPairs parses alternating rows and values. A row may have the prefix "s".
func parseFlatPairs(v wire.Value) (map[int]int, error) {
	values := make(map[int]int)
	for pair := range slices.Chunk(v.Strings(), 2) {
		var row, value int
		if _, err := fmt.Sscan(strings.TrimPrefix(strings.Join(pair, " "), "s"), &row, &value); err != nil {
			return nil, fmt.Errorf("malformed row %q: %w", pair, err)
		}
		values[row] = value
	}
	return values, nil
}

func parsePairs(v wire.Value) (map[int]int, error) {
	values := make(map[int]int)
	for _, pair := range v.Elems {
		if len(pair.Elems) != 2 {
			return nil, fmt.Errorf("%v is not a pair", pair)
		}
		value, err := strconv.ParseFloat(strings.TrimSuffix(pair.Elems[1].Text, padding), 64)
		if err != nil {
			return nil, err
		}
		values[int(pair.Elems[0].Int())] = int(value)
	}
	return values, nil
}

func parseColumn(v wire.Value) (map[int]int, error) {
	values := make(map[int]int)
	for row, e := range v.Elems {
		values[row] = int(e.Int())
	}
	return values, nil
}

func parseObservations(v wire.Value) (map[int]int, error) {
	at := slices.Index(v.Strings(), "Observations")
	if at < 0 {
		return nil, fmt.Errorf("no observations in %v", v)
	}
	return map[int]int{0: int(v.Elems[at+1].Int())}, nil
}
