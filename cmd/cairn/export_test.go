package main

import (
	"cmp"
	"strings"
	"testing"
)

func TestExportFormat(t *testing.T) {
	t.Parallel()
	table := tableFlags{Table: true}
	for _, test := range []struct {
		exportCmd
		want string
	}{
		{exportCmd{Output: "a.txt"}, "=jsonl;"},
		{exportCmd{Output: "a.csv"}, "=csv;"},
		{exportCmd{Output: "a.PARQUET"}, "=parquet table;"},
		{exportCmd{tableFlags: table}, "=csv table;"},
		{exportCmd{Output: "a.csv", Format: "jsonl"}, "=jsonl;"},
		{exportCmd{Output: "a.xlsx"}, "or .csv with --table\n=jsonl;"},
		{exportCmd{Output: "a.pq"}, "or .csv with --table\n=jsonl;"},
		{exportCmd{Output: "a.pq", Format: "parquet"}, "=parquet table;"},
		{exportCmd{Output: "a.parquet", Format: "csv"}, "=csv;"},
		{exportCmd{Output: "a.tsv", tableFlags: table}, "name a table .csv"},
		{exportCmd{Output: "a.parquet", Format: "csv", tableFlags: table}, "contradicts"},
		{exportCmd{Output: "a.csv", Format: "parquet"}, "contradicts"},
		{exportCmd{Output: "a.jsonl", tableFlags: table}, "not JSON Lines"},
		{exportCmd{Format: "xml"}, "expected jsonl, csv or parquet"},
		{exportCmd{Format: "parquet"}, "is binary"},
		{exportCmd{Output: "a.csv", Verbatim: true}, "require --table"},
	} {
		var stderr strings.Builder
		format, formatErr := test.format(&output{stderr: &stderr})
		o, err := test.tableOptions(format, test.Output == "")
		got := stderr.String() + "=" + string(format)
		if err = cmp.Or(formatErr, err); err != nil {
			got = err.Error()
		} else if o != nil {
			got += " table"
		}
		mentions(t, got+";", test.want)
	}
}
