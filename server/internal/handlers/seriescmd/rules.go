package seriescmd

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// maxAggregators limits the values in one row of a reply.
const maxAggregators = 16

// parseAggregation parses the aggregators and the duration that follow AGGREGATION.
func parseAggregation(w *words) (aggregators []chunk.Aggregator, duration int64, err error) {
	names := w.next()
	duration, ok := types.ParseInt(w.next())
	if !ok {
		return nil, 0, errAggregation
	}
	for name := range bytes.SplitSeq(names, []byte{','}) {
		a, ok := chunk.ParseAggregator(string(name))
		if !ok {
			return nil, 0, errAggregator
		}
		if aggregators = append(aggregators, a); len(aggregators) > maxAggregators {
			return nil, 0, errAggregators
		}
	}
	if duration <= 0 {
		return nil, 0, errDuration
	}
	return aggregators, duration, nil
}

func parseRule(w words) (a chunk.Aggregator, g chunk.Grid, err error) {
	if w.keyword() != "aggregation" {
		return a, g, errAggregation
	}
	aggregators, duration, err := parseAggregation(&w)
	if err != nil {
		return a, g, err
	}
	if len(aggregators) > 1 {
		return a, g, errAggregator
	}
	ok := true
	if len(w) > 0 {
		g.Align, ok = parseNatural(w.next())
	}
	if g.Duration = duration; !ok {
		return a, g, errRuleAlign
	}
	return aggregators[0], g, nil
}

// changeRule applies change to the two series that a request names, emits the events, and replies.
func changeRule(c *command.Ctx, change func(source, dest *series.Series) error) {
	source, err := open(c, 1)
	if failed(c, err) {
		return
	}
	dest, err := open(c, 2)
	if failed(c, err) || failed(c, change(source, dest)) {
		return
	}
	c.Emit(engine.EventModule, c.Cmd.Name+":src", 1)
	c.Emit(engine.EventModule, c.Cmd.Name+":dest", 2)
	c.Out.OK()
}

func createRule(c *command.Ctx) {
	const maxArgs = 7
	a, g, err := parseRule(c.Args[3:])
	switch {
	case len(c.Args) > maxArgs:
		wrongArity(c)
	case failed(c, err):
	case bytes.Equal(c.Args[1], c.Args[2]):
		failed(c, errSameKey)
	case c.Node.View().Enabled() && c.Key(1).Slot != c.Key(2).Slot:
		c.Out.Error(resp.ErrCrossSlot) // even where other commands may span slots
	default:
		changeRule(c, func(source, dest *series.Series) error { return source.CreateRule(dest, a, g) })
	}
}

func deleteRule(c *command.Ctx) { changeRule(c, (*series.Series).DeleteRule) }

func restoreLinks(c *command.Ctx) {
	s, err := open(c, 1)
	if err == nil {
		err = s.RestoreLinks(c.Args[2])
	}
	finishWrite(c, "ts.alter", err)
}

// policyKey returns the name of the destination series for key under the ts-compaction-policy rule
// r.
func policyKey(key []byte, r config.Compaction) []byte {
	a, _ := chunk.ParseAggregator(r.Aggregator) // validated by package config
	name := fmt.Appendf(nil, "%s_%s_%d", key, a, r.Bucket)
	if r.Align != 0 {
		name = fmt.Appendf(name, "_%d", r.Align)
	}
	return name
}

func policyKeys(names [][]byte, n *node.Node, key []byte) [][]byte {
	for _, r := range n.Config.Series().Compactions {
		names = append(names, policyKey(key, r))
	}
	return names
}

// createPolicyRules creates the destinations of ts-compaction-policy for the new series at args[1].
// It skips destinations that already exist and, in a cluster, those in other slots.
func createPolicyRules(c *command.Ctx, s *series.Series) error {
	for _, r := range c.Node.Config.Series().Compactions {
		k, ok, err := c.ResolveLink(c.Key(1), policyKey(c.Args[1], r))
		exists := false
		if ok {
			_, exists, err = c.Txn.Get(k)
		}
		if ok && !exists && err == nil {
			err = createPolicyRule(c, s, k, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func createPolicyRule(c *command.Ctx, s *series.Series, k engine.Key, r config.Compaction) error {
	labels, err := s.Labels()
	if err != nil {
		return err
	}
	a, _ := chunk.ParseAggregator(r.Aggregator)
	o := defaults(c)
	o.Retention, o.IgnoreTime, o.IgnoreValue = r.Retention, 0, 0
	dest := series.New(c.Txn, k, o, c.ResolveLink)
	ruleLabels := [][]byte{[]byte("aggregation"), []byte(a.String()), []byte("time_bucket"), strconv.AppendInt(nil, r.Bucket, 10)}
	if err := dest.SetLabels(slices.Concat(labels, ruleLabels)); err != nil {
		return err
	}
	return s.CreateRule(dest, a, chunk.Grid{Duration: r.Bucket, Align: r.Align})
}
