package geocmd

import (
	"bytes"
	"fmt"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/handlers/zsetcmd"
	"github.com/cairndb/cairn/server/resp"
)

// double parses args[i] as a float, or replies with the error text.
func double(c *command.Ctx, i int, text string) (float64, bool) {
	f, ok := types.ParseDouble(c.Args[i])
	if !ok {
		c.Out.Error(text)
	}
	return f, ok
}

// parseLocation parses the longitude and latitude at args[i], or replies with an error.
func parseLocation(c *command.Ctx, i int) (p types.Location, ok bool) {
	if p.Lon, ok = double(c, i, resp.ErrNotFloat); !ok {
		return p, false
	}
	if p.Lat, ok = double(c, i+1, resp.ErrNotFloat); !ok {
		return p, false
	}
	if !p.Valid() {
		c.Out.Error("ERR invalid longitude,latitude pair " + fixed6(p.Lon) + "," + fixed6(p.Lat))
		return p, false
	}
	return p, true
}

// fixed6 formats f like C's %f.
func fixed6(f float64) string {
	if math.IsInf(f, 0) {
		return string(resp.AppendDouble(nil, f))
	}
	return strconv.FormatFloat(f, 'f', 6, 64)
}

// parseUnit parses the distance unit at args[i] and returns its length in meters, or replies with
// an error.
func parseUnit(c *command.Ctx, i int) (metres float64, ok bool) {
	switch {
	case c.ArgIs(i, "m"):
		return 1, true
	case c.ArgIs(i, "km"):
		return 1000, true
	case c.ArgIs(i, "ft"):
		return 0.3048, true
	case c.ArgIs(i, "mi"):
		return 1609.34, true
	}
	c.Out.Error("ERR unsupported unit provided. please use M, KM, FT, MI")
	return 0, false
}

// distance writes a distance with four decimals (Redis: fixedpoint_d2string).
func distance(c *command.Ctx, d float64) {
	scaled := math.RoundToEven(d * 10000)
	if math.Abs(scaled) < 1<<62 {
		n := int64(scaled)
		c.Out.BulkString(fmt.Sprintf("%d.%04d", n/10000, n%10000))
		return
	}
	c.Out.BulkString(strconv.FormatFloat(d, 'f', 4, 64))
}

// writeCoordinates writes a location with up to 17 decimals, or like a score, as Redis 8 does.
func writeCoordinates(c *command.Ctx, p types.Location) {
	c.Out.Array(2)
	if c.Follows(config.Redis8) {
		c.Out.Double(p.Lon)
		c.Out.Double(p.Lat)
		return
	}
	for _, f := range [...]float64{p.Lon, p.Lat} {
		text := strconv.AppendFloat(nil, f, 'f', 17, 64)
		text = bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))
		if string(text) == "-0" {
			text = text[1:]
		}
		if c.Out.Proto3 {
			c.Out.Raw(append(append([]byte{','}, text...), "\r\n"...))
		} else {
			c.Out.Bulk(text)
		}
	}
}

func geoadd(c *command.Ctx) {
	var how types.ZAddFlags
	first, changed := 2, false
options:
	for ; first < len(c.Args); first++ {
		switch {
		case c.ArgIs(first, "nx"):
			how |= types.ZIfAbsent
		case c.ArgIs(first, "xx"):
			how |= types.ZIfPresent
		case c.ArgIs(first, "ch"):
			changed = true
		default:
			break options
		}
	}
	n := len(c.Args) - first
	if n == 0 || n%3 != 0 || how == types.ZIfAbsent|types.ZIfPresent {
		c.SyntaxError()
		return
	}
	elements := make([]types.Scored, n/3)
	for i := range elements {
		at := first + 3*i
		p, ok := parseLocation(c, at)
		if !ok {
			return
		}
		elements[i] = types.Scored{Member: c.Args[at+2], Score: p.Score()}
	}
	zsetcmd.Add(c, elements, how, changed)
}

func geopos(c *command.Ctx) {
	eachLocation(c, c.Out.NullArray, func(p types.Location) { writeCoordinates(c, p) })
}

func geohash(c *command.Ctx) {
	eachLocation(c, c.Out.Null, func(p types.Location) { c.Out.BulkString(p.Geohash()) })
}

// eachLocation writes an array with one reply for each requested member.
func eachLocation(c *command.Ctx, absent func(), write func(types.Location)) {
	z, ok := zsetcmd.Open(c, 1)
	if !ok {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		score, found, err := z.Score(member)
		switch {
		case err != nil:
			c.FailAt(begin, err)
			return
		case found:
			write(types.LocationOf(score))
		default:
			absent()
		}
	}
}

func geodist(c *command.Ctx) {
	unit := 1.0
	switch {
	case len(c.Args) > 5:
		c.SyntaxError()
		return
	case len(c.Args) == 5:
		var ok bool
		if unit, ok = parseUnit(c, 4); !ok {
			return
		}
	}
	z, ok := zsetcmd.Open(c, 1)
	if !ok {
		return
	}
	var locations [2]types.Location
	for i := range locations {
		score, found, err := z.Score(c.Args[2+i])
		if err != nil {
			c.Fail(err)
			return
		}
		if !found {
			c.Out.Null()
			return
		}
		locations[i] = types.LocationOf(score)
	}
	distance(c, types.Distance(locations[0], locations[1])/unit)
}
