package seriescmd

import (
	"cmp"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

func infoLong(args [][]byte, rec engine.Record) bool {
	return len(args) > 2 || series.HasRetention(rec)
}

func info(c *command.Ctx) {
	if len(c.Args) > 3 {
		wrongArity(c)
		return
	}
	s, err := open(c, 1)
	if failed(c, err) {
		return
	}
	stats, statsErr := s.Info()
	labels, labelsErr := s.Labels()
	links, err := s.Links()
	if failed(c, cmp.Or(statsErr, labelsErr, err)) {
		return
	}
	w, o, begin := &c.Out, s.Options(), len(c.Out.Buf)
	fields, debug := 14, len(c.Args) == 3 && c.ArgIs(2, "debug")
	if debug {
		fields += 2
	}
	// An export needs the open buckets as of lastTimestamp.
	if len(c.Args) == 3 && c.ArgIs(2, "cairn.links") {
		stored, err := s.PortableLinks()
		if failed(c, err) {
			return
		}
		w.Map(fields + 1)
		field(w, "links").Bulk(stored)
	} else {
		w.Map(fields)
	}
	field(w, "totalSamples").Int(stats.Samples)
	field(w, "memoryUsage").Int(stats.Bytes)
	field(w, "firstTimestamp").Int(stats.FirstTime)
	field(w, "lastTimestamp").Int(stats.LastTime)
	field(w, "retentionTime").Int(o.Retention)
	field(w, "chunkCount").Int(stats.Chunks)
	field(w, "chunkSize").Int(o.ChunkSize)
	field(w, "chunkType").Simple(o.Encoding())
	field(w, "duplicatePolicy").Simple(o.Policy.String())
	writeLabels(field(w, "labels"), labels)
	if field(w, "sourceKey"); links.Source == nil {
		w.Null()
	} else {
		w.Bulk(links.Source)
	}
	writeRules(field(w, "rules"), links.Rules)
	field(w, "ignoreMaxTimeDiff").Int(o.IgnoreTime)
	field(w, "ignoreMaxValDiff").Double(o.IgnoreValue)
	if !debug {
		return
	}
	field(w, "keySelfName").Bulk(c.Args[1])
	field(w, "Chunks").Array(int(stats.Chunks))
	c.StreamReply()
	if err := s.Chunks(func(r *chunk.Run) bool { writeChunk(w, r); return true }); err != nil {
		failReply(c, begin, err)
	}
}

// field writes the name of a field, and returns w for its value.
func field(w *resp.Writer, name string) *resp.Writer {
	w.Simple(name)
	return w
}

func writeLabels(w *resp.Writer, labels [][]byte) {
	beginEntries(w, len(labels)/2)
	for i, p := range labels {
		if i%2 == 0 && !w.Proto3 {
			w.Array(2)
		}
		w.Bulk(p)
	}
}

func writeRules(w *resp.Writer, rules []series.Rule) {
	beginEntries(w, len(rules))
	for _, r := range rules {
		if w.Proto3 {
			w.Bulk(r.Dest)
			w.Array(3)
		} else {
			w.Array(4)
			w.Bulk(r.Dest)
		}
		w.Int(r.Duration)
		w.Simple(r.Aggregator.String())
		w.Int(r.Align)
	}
}

func writeChunk(w *resp.Writer, r *chunk.Run) {
	size := len(r.Encode(nil))
	w.Map(5)
	field(w, "startTimestamp").Int(r.First.Time)
	field(w, "endTimestamp").Int(r.Last.Time)
	field(w, "samples").Int(int64(r.Count))
	field(w, "size").Int(int64(size))
	field(w, "bytesPerSample").Double(float64(size) / float64(max(r.Count, 1)))
}
