package load

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/wire"
)

// Redis omits compaction rules from DUMP. They are read with TS.INFO, and their open buckets are
// derived from the samples and from the aggregates that TS.GET … LATEST returns.

// isUnlinkedSeries reports whether a payload is a series with neither rules nor a source.
func isUnlinkedSeries(payload string) bool {
	open := moduleFields(payload, seriesType)
	if open == nil {
		return false
	}
	links, err := series.SerializedLinks(open())
	return err == nil && links.Source == nil && len(links.Rules) == 0
}

// links copies the rules and the sources of series whose payloads have been emitted.
func (s *scanner) links(conn *wire.Conn, names []string) error {
	if len(names) == 0 {
		return nil
	}
	sent := make(chan error, 1)
	go func() { // concurrently, because the replies can fill the socket buffers
		for _, name := range names {
			_ = conn.Send("TS.INFO", name) // Flush returns the first error
		}
		sent <- conn.Flush()
	}()
	all := make([]series.Links, len(names))
	for i, name := range names {
		info, err := conn.Receive()
		if err != nil {
			return err
		}
		all[i], err = datatype.SeriesLinks(info)
		if err = cmp.Or(info.Err(), err); err != nil && !strings.Contains(info.Text, "key does not exist") {
			s.l.leftOut(fmt.Sprintf("compaction rules, if the series has any (%v)", err), name)
		}
	}
	err := <-sent
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.resumeRules(conn, names[i], all[i].Rules)
		if stored := all[i].Stored(); err == nil && len(stored) > 0 {
			err = s.emit(linkCommand, names[i], string(stored))
		}
	}
	return err
}

// resumeRules sets the open buckets of a series' rules. It requests the payload again, so that a
// scan holds only one at a time.
func (s *scanner) resumeRules(conn *wire.Conn, key string, rules []series.Rule) error {
	if len(rules) == 0 {
		return nil
	}
	payload, err := conn.Must("DUMP", key)
	if err != nil {
		return err
	}
	problems, err := readOpenBuckets(conn, s.db, key, payload.Text, rules)
	for _, text := range problems {
		s.l.remark(text, true)
	}
	return err
}

// relink returns the command that restores the links which the payload of a reread series lacks, or
// nil, and marks the linked series. An unknown open bucket counts as a failure until the series is
// read again.
func (r *rereader) relink(l *Loader, conn *wire.Conn, k staleKey, payload string) ([]string, error) {
	l.failed.Add(-r.unknown[k])
	delete(r.unknown, k)
	if moduleFields(payload, seriesType) == nil {
		return nil, nil
	}
	info, err := conn.Must("TS.INFO", k.name)
	if err != nil && !wire.IsReply(err, "ERR") && !wire.IsReply(err, "WRONGTYPE") { // no longer a series
		return nil, err
	}
	r.markLinks(k.db, l.Scope.Source(), info)
	links, err := datatype.SeriesLinks(info)
	if err != nil || len(links.Stored()) == 0 || !isUnlinkedSeries(payload) {
		return nil, err
	}
	problems, err := readOpenBuckets(conn, k.db, k.name, payload, links.Rules)
	if len(problems) > 0 {
		// A write between the requests also explains a mismatch, and causes another read.
		var again wire.Value
		if again, err = conn.Must("DUMP", k.name); again.Text != payload {
			problems = nil
		}
	}
	for _, text := range problems {
		r.unknown[k]++
		l.remark(text, true)
	}
	return []string{linkCommand, k.name, string(links.Stored())}, err
}

// readOpenBuckets sets the open buckets of the rules of the series in payload, and describes those
// that it cannot derive.
func readOpenBuckets(conn *wire.Conn, db int, key, payload string, rules []series.Rule) (problems []string, _ error) {
	open := moduleFields(payload, seriesType)
	if open == nil { // the key has changed, which a scan detects at its end
		return nil, nil
	}
	for i := range rules {
		r := &rules[i]
		reply, err := conn.Do("TS.GET", string(r.Dest), "LATEST")
		if err != nil {
			return nil, err
		}
		latest, err := parseSample(reply)
		if err == nil {
			*r, err = r.Resume(open(), latest)
		}
		if errors.Is(err, series.ErrUnknownBucket) {
			err = errors.New("the remaining samples do not determine it; copy the series from an RDB file")
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("the open bucket of %s may differ: %v", Rule{db, key, string(r.Dest)}, err))
		}
	}
	return problems, nil
}

// parseSample decodes the reply to TS.GET.
func parseSample(reply wire.Value) (x series.Sample, err error) {
	if len(reply.Elems) != 2 {
		return chunk.None, reply.Err()
	}
	x = series.Sample{Time: reply.Elems[0].Int(), Value: math.NaN()}
	if text := reply.Elems[1].Text; text != "-nan" {
		x.Value, err = strconv.ParseFloat(text, 64)
	}
	return x, err
}
