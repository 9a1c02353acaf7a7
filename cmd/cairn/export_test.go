package main

import (
	"cmp"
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
		{exportCmd{Output: "a.csv", Format: "jsonl"}, "contradicts"},
		{exportCmd{Output: "a.xlsx"}, "does not write that format"},
		{exportCmd{Output: "a.json"}, "name the file .jsonl"},
		{exportCmd{Output: "a.json", Format: "json"}, "contradicts"},
		{exportCmd{Output: "a.rdb"}, "redis-cli --rdb"},
		{exportCmd{Output: "a.csv.lz4", Format: "csv"}, "not compressed"},
		{exportCmd{Indexes: "a.csv"}, "name the file .txt"},
		{exportCmd{Output: "a.pq"}, "=parquet table;"},
		{exportCmd{Output: "a.pq", Format: "parquet"}, "=parquet table;"},
		{exportCmd{Output: "a.parquet", Format: "csv"}, "contradicts"},
		{exportCmd{Output: "a.tsv", tableFlags: table}, "does not write that format"},
		{exportCmd{Output: "a.parquet", Format: "csv", tableFlags: table}, "contradicts"},
		{exportCmd{Output: "a.csv", Format: "parquet"}, "contradicts"},
		{exportCmd{Output: "a.jsonl", tableFlags: table}, "not JSON Lines"},
		{exportCmd{Format: "xml"}, "expected jsonl, csv or parquet"},
		{exportCmd{Format: "parquet"}, "is binary"},
		{exportCmd{Output: "a.csv", Verbatim: true}, "require --table"},
	} {
		format, formatErr := test.format()
		o, err := test.tableOptions(format, test.Output == "")
		got := "=" + string(format)
		if err = cmp.Or(formatErr, err); err != nil {
			got = err.Error()
		} else if o != nil {
			got += " table"
		}
		mentions(t, got+";", test.want)
	}
}
