package load

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/datatype"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/wire"
)

// Redis omits compaction rules from DUMP. A scan reads them with TS.INFO, and derives their open
// buckets from the samples and from the aggregates that TS.GET … LATEST returns.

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
	open := moduleFields(payload.Text, seriesType)
	if open == nil { // if the key has changed, the scan ends with a comparison of all keys
		return err
	}
	for i := range rules {
		r := &rules[i]
		reply, err := conn.Do("TS.GET", string(r.Dest), "LATEST")
		if err != nil {
			return err
		}
		latest, err := parseSample(reply)
		if err == nil {
			*r, err = r.Resume(open(), latest)
		}
		if errors.Is(err, series.ErrUnknownBucket) {
			err = errors.New("the remaining samples do not determine it; copy the series from an RDB file")
		}
		if err != nil {
			s.l.remark(fmt.Sprintf("the open bucket of %s may differ: %v", Rule{s.db, key, string(r.Dest)}, err), true)
		}
	}
	return nil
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
