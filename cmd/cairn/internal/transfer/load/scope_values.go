package load

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/rdb"
)

// reportNamesInValues reports the first few writes that store what may be the old name of a renamed
// key. Only the application knows whether it is one, so the value is not changed.
func (a *applier) reportNamesInValues(args []string) {
	renames := a.l.Scope.Renames
	if a.namesInValues >= maxSamples || !slices.ContainsFunc(renames, func(r remote.Rename) bool { return r.From != "" }) {
		return
	}
	idx, found := keysOf(args), ""
	if len(idx) == 0 {
		return
	}
	inspect := func(text string) {
		isOld := func(r remote.Rename) bool { return r.From != "" && r.From != r.To && strings.HasPrefix(text, r.From) }
		if found == "" && slices.ContainsFunc(renames, isOld) {
			found = text
		}
	}
	payload := payloadIn(args[0], args)
	if args[0] == loadValue {
		payload, _ = rdb.PayloadOf(payload)
	}
	if payload != "" {
		_ = export.Payload(record.Record{}, payload, func(r *record.Record) error { // the target judges the payload
			inspect(r.Text)
			for _, e := range r.Elements {
				inspect(e.Name)
				inspect(e.Value)
			}
			return nil
		})
	}
	for i := 1; i < len(args) && payload == ""; i++ {
		if !slices.Contains(idx, i) {
			inspect(args[i])
		}
	}
	if found != "" {
		a.namesInValues++
		a.l.report(fmt.Sprintf("note: the value of %s contains %s, but names inside values are not renamed", quoted(args[idx[0]]), quoted(found)))
	}
}
