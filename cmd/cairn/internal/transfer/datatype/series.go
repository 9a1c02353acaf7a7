package datatype

import (
	"errors"

	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/wire"
)

var errRule = errors.New("TS.INFO describes a compaction rule in an unknown format")

// SeriesLinks returns the source and the rules in a reply to TS.INFO in RESP2.
func SeriesLinks(info wire.Value) (links series.Links, err error) {
	if source := info.Field("sourceKey"); source.Kind != 0 && !source.Null {
		links.Source = append([]byte{}, source.Text...)
	}
	for _, rule := range info.Field("rules").Elems {
		if len(rule.Elems) < 3 {
			return links, errRule
		}
		grid := chunk.Grid{Duration: rule.Elems[1].Int()}
		if len(rule.Elems) > 3 { // since version 1.8 of Redis's module
			grid.Align = rule.Elems[3].Int()
		}
		aggregator, ok := chunk.ParseAggregator(rule.Elems[2].Text)
		if !ok || grid.Duration <= 0 || grid.Align < 0 {
			return links, errRule
		}
		links.Rules = append(links.Rules, series.Rule{Dest: []byte(rule.Elems[0].Text), Aggregator: aggregator, Grid: grid})
	}
	return links, nil
}
