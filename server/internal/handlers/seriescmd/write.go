package seriescmd

import (
	"errors"
	"math"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/command"
)

// newSeries returns a new series for args[1], with the options in w.
func newSeries(c *command.Ctx, w words) (*series.Series, error) {
	r, err := parseOptions(c, w, defaults(c))
	if err != nil {
		return nil, err
	}
	s := series.New(c.Txn, c.Key(1), r.Options, c.ResolveLink)
	return s, s.SetLabels(r.labels)
}

// finishWrite emits an event for the series at args[1] and replies with OK, unless err is set.
func finishWrite(c *command.Ctx, event string, err error) {
	if !failed(c, err) {
		c.Emit(engine.EventModule, event, 1)
		c.Out.OK()
	}
}

func create(c *command.Ctx) {
	_, exists, err := c.Txn.Get(c.Key(1))
	if exists {
		err = errExists
	}
	if !failed(c, err) {
		_, err := newSeries(c, c.Args[2:])
		finishWrite(c, "ts.create", err)
	}
}

func alter(c *command.Ctx) {
	s, err := open(c, 1)
	if failed(c, err) {
		return
	}
	r, err := parseOptions(c, c.Args[2:], s.Options())
	if r.Uncompressed = s.Options().Uncompressed; err == nil {
		err = s.SetOptions(r.Options)
	}
	if err == nil && r.hasLabels {
		err = s.SetLabels(r.labels)
	}
	finishWrite(c, "ts.alter", err)
}

// parseTime parses the time of a new sample, where * stands for now.
func parseTime(p []byte, now int64) (int64, error) {
	if string(p) == "*" {
		return now, nil
	}
	at, ok := types.ParseInt(p)
	switch {
	case !ok:
		return 0, errTimestamp
	case at < 0:
		return 0, errNegativeTime
	}
	return at, nil
}

// parseSample parses the time and the value that follow the key args[i]. Only an import may add an
// infinite value: a sum can overflow to infinity, and the import must be able to copy that sample.
func parseSample(c *command.Ctx, i int) (x series.Sample, err error) {
	value, ok := parseValue(c.Args[i+2])
	if !ok || math.IsInf(value, 0) && !c.ImportSource() {
		return x, errValue
	}
	at, err := parseTime(c.Args[i+1], c.Txn.Now())
	return series.Sample{Time: at, Value: value}, err
}

// openOrCreate opens the series at args[1], or creates it with the options in w and the rules of
// ts-compaction-policy.
func openOrCreate(c *command.Ctx, w words) (*series.Series, error) {
	s, err := open(c, 1)
	if !errors.Is(err, types.ErrNoKey) {
		return s, err
	}
	if s, err = newSeries(c, w); err != nil {
		return nil, err
	}
	return s, createPolicyRules(c, s)
}

// store adds a sample to the series at args[i], and returns the time with which to reply.
func store(c *command.Ctx, i int, s *series.Series, x series.Sample, policy series.Policy, event string) (int64, error) {
	stored, err := s.Add(x, policy)
	if !stored || err != nil {
		return s.Last().Time, err
	}
	c.Emit(engine.EventModule, event, i)
	return x.Time, nil
}

func replyTime(c *command.Ctx, at int64, err error) {
	if errors.Is(err, types.ErrWrongType) {
		err = errNotSeries
	}
	if !failed(c, err) {
		c.Out.Int(at)
	}
}

func add(c *command.Ctx) {
	x, err := parseSample(c, 1)
	var policy series.Policy
	if w, found := find(c.Args[4:], "on_duplicate", isPolicy); found && err == nil {
		policy, err = parsePolicy(&w)
	}
	var s *series.Series
	if err == nil {
		s, err = openOrCreate(c, c.Args[4:])
	}
	if err == nil {
		x.Time, err = store(c, 1, s, x, policy, "ts.add")
	}
	replyTime(c, x.Time, err)
}

// madd replies with an error for each sample that it rejects, and still stores the others.
func madd(c *command.Ctx) {
	if len(c.Args)%3 != 1 {
		wrongArity(c)
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(c.Args) / 3)
	for i := 1; i < len(c.Args); i += 3 {
		x, err := parseSample(c, i)
		var s *series.Series
		if err == nil {
			s, err = open(c, i)
		}
		if err == nil {
			x.Time, err = store(c, i, s, x, 0, "ts.add")
		}
		if errors.Is(err, types.ErrNoKey) {
			err = errNotSeries
		}
		if err != nil && replyText(err) == "" { // fail and roll back the entire command
			c.Out.Buf = c.Out.Buf[:begin]
			c.Fail(err)
			return
		}
		replyTime(c, x.Time, err)
	}
}

func incrementTime(args [][]byte, now int64) (int64, error) {
	if w, found := find(args[3:], "timestamp", isTime); found {
		return parseTime(w.next(), now)
	}
	return now, nil
}

func increment(sign float64, event string) func(*command.Ctx) {
	return func(c *command.Ctx) {
		by, ok := types.ParseDouble(c.Args[2])
		at, err := incrementTime(c.Args, c.Txn.Now())
		if !ok {
			err = errIncrement
		}
		if failed(c, err) {
			return
		}
		s, err := openOrCreate(c, c.Args[3:])
		if failed(c, err) {
			return
		}
		switch last := s.Last(); {
		case at < last.Time:
			err = errIncrementTime
		case math.IsNaN(last.Value + sign*by):
			err = errIncrementNaN
		default:
			at, err = store(c, 1, s, series.Sample{Time: at, Value: last.Value + sign*by}, series.KeepLast, event)
		}
		replyTime(c, at, err)
	}
}

func addLong(args [][]byte, rec engine.Record) bool {
	at, err := parseTime(args[2], time.Now().UnixMilli())
	return err == nil && series.AddIsLong(rec, at)
}

func incrementLong(args [][]byte, rec engine.Record) bool {
	at, err := incrementTime(args, time.Now().UnixMilli())
	return err == nil && series.AddIsLong(rec, at)
}

// maddLong is Long for TS.MADD. It does not know which samples belong to the record's series, so it
// assumes an out-of-order sample.
func maddLong(_ [][]byte, rec engine.Record) bool { return series.AddIsLong(rec, 0) }

func del(c *command.Ctx) {
	from, to, err := parseBounds(c.Args)
	if failed(c, err) {
		return
	}
	s, err := open(c, 1)
	if failed(c, err) {
		return
	}
	n, err := s.Delete(from, to)
	if !failed(c, err) {
		c.Emit(engine.EventModule, "ts.del", 1)
		c.Out.Int(n)
	}
}
