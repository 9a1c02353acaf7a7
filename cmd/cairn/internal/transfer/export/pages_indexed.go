package export

import (
	"context"
	"math"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/wire"
)

// This file reads large arrays, time series and filters in pages.

func (v *liveValue) array(ctx context.Context) error {
	const lastIndex = math.MaxUint64 - 1
	reply, err := v.do(ctx, "ARNEXT", v.key)
	if err != nil {
		return err
	}
	next, err := strconv.ParseUint(reply.Text, 10, 64)
	if err != nil { // null: the last index has been used
		next = math.MaxUint64
	}
	v.to.NextIndex(next)
	return v.pairs(ctx, lastIndex, v.count, func(index uint64, value string) error { return v.to.Indexed(index, []byte(value)) })
}

// series reads the samples up to the one that was last when the read started, so that clients may
// append to it.
func (v *liveValue) series(ctx context.Context) error {
	info, err := v.do(ctx, v.typ.Info, v.key, "CAIRN.LINKS")
	if err != nil {
		return err
	}
	settings, err := seriesSettings(info)
	if err != nil {
		return err
	}
	v.to.Series(settings)
	return v.pairs(ctx, uint64(info.Field("lastTimestamp").Int()), 10*pageElements, func(at uint64, text string) error {
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return err
		}
		return v.to.Sample(int64(at), value)
	})
}

func seriesSettings(info wire.Value) (s *record.Series, err error) {
	s = &record.Series{
		Retention: info.Field("retentionTime").Int(), ChunkSize: info.Field("chunkSize").Int(),
		Encoding: info.Field("chunkType").Text, DuplicatePolicy: info.Field("duplicatePolicy").Text,
		IgnoreTime: info.Field("ignoreMaxTimeDiff").Int(),
	}
	for _, label := range info.Field("labels").Elems {
		s.Labels = append(s.Labels, label.Strings()...)
	}
	if s.Links, err = datatype.SeriesLinks(info); err != nil {
		return nil, err
	}
	if stored := info.Field("links").Text; stored != "" { // absent in earlier releases
		ok := false
		if s.Links, ok = series.ParseLinks([]byte(stored)); !ok {
			return nil, errReply
		}
	}
	s.IgnoreValue, err = strconv.ParseFloat(info.Field("ignoreMaxValDiff").Text, 64)
	return s, err
}

// pairs calls fn with the pairs of an integer from 0 to last and a value, in ascending order.
func (v *liveValue) pairs(ctx context.Context, last uint64, count int64, fn func(uint64, string) error) error {
	for from := uint64(0); from <= last; {
		page, err := v.do(ctx, v.typ.RangeRequest(v.key, from, last, itoa(count))...)
		if err != nil || len(page.Elems) == 0 {
			return err
		}
		for _, pair := range page.Elems {
			if len(pair.Elems) != 2 {
				return errReply
			}
			index, err := strconv.ParseUint(pair.Elems[0].Text, 10, 64)
			if err != nil || index < from || index > last {
				return errReply
			}
			if err := fn(index, pair.Elems[1].Text); err != nil {
				return err
			}
			from = index + 1
		}
	}
	return nil
}

func (v *liveValue) chunks(ctx context.Context) error {
	for iterator := int64(0); ; {
		reply, err := v.do(ctx, v.typ.Chunks, v.key, itoa(iterator))
		if err != nil {
			return err
		}
		if len(reply.Elems) != 2 {
			return errReply
		}
		if iterator = reply.Elems[0].Int(); iterator <= 0 {
			return nil
		}
		if err := v.to.Indexed(uint64(iterator), []byte(reply.Elems[1].Text)); err != nil {
			return err
		}
	}
}
