package workload

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"
)

func (g *Generator) pick(pool []string) string { return pool[g.rng.IntN(len(pool))] }

// letterCase randomizes the case of a command name or option.
func (g *Generator) letterCase(s string) string {
	switch g.rng.IntN(6) {
	case 0:
		return strings.ToLower(s)
	case 1:
		b := []byte(strings.ToLower(s))
		for i := range b {
			if g.rng.IntN(2) == 0 {
				b[i] = strings.ToUpper(string(b[i : i+1]))[0]
			}
		}
		return string(b)
	}
	return s
}

// draw returns a random value for the named placeholder.
func (g *Generator) draw(name string) string {
	if g.local != nil {
		if value, ok := g.local(name); ok {
			return value
		}
	}
	if pool, ok := pools[name]; ok {
		if slices.Contains(keyPools, name) {
			// Favor the first keys, so that commands are likely to find data.
			return g.tagged(pool[min(g.rng.IntN(len(pool)), g.rng.IntN(len(pool)), g.rng.IntN(len(pool)))])
		}
		return g.pick(pool)
	}
	switch name {
	case "int":
		return g.mixed(6, ints, func() string { return strconv.Itoa(g.rng.IntN(200) - 100) })
	case "lon":
		return g.mixed(15, lons, func() string { return g.degrees(13, 360) })
	case "lat":
		return g.mixed(15, lats, func() string { return g.degrees(37, 170) })
	case "radius":
		return g.mixed(15, radii, func() string { return strconv.FormatFloat(g.rng.ExpFloat64()*3000, 'f', g.rng.IntN(6), 64) })
	case "index":
		return g.mixed(6, indexes, func() string { return strconv.Itoa(g.rng.IntN(24) - 8) })
	case "position":
		return g.mixed(8, positions, func() string { return strconv.Itoa(g.rng.IntN(g.pickInt([]int{8, 20, 20, 300}))) })
	case "ringsize":
		return g.mixed(10, ints, func() string { return strconv.Itoa(g.pickInt([]int{1, 3, 5, 5, 5, 5, 8, 8, 20, 150})) })
	case "cell":
		return g.mixed(3, cells, func() string { return g.draw(g.pick([]string{"item", "number", "number"})) })
	case "offset":
		return g.mixed(6, offsets, func() string { return strconv.Itoa(g.rng.IntN(50)) })
	case "bitoffset":
		return g.mixed(6, bitOffsets, func() string { return strconv.Itoa(g.rng.IntN(300)) })
	case "number":
		if g.rng.IntN(3) == 0 {
			return g.draw("float")
		}
		return g.draw("int")
	case "float":
		return g.mixed(6, floats, func() string {
			return strconv.FormatFloat((g.rng.Float64()-0.5)*1000, 'f', g.rng.IntN(12), 64)
		})
	case "value":
		return g.value()
	case "item":
		return g.item()
	case "score":
		return g.mixed(6, floats, func() string { return strconv.Itoa(g.rng.IntN(9) - 4) })
	case "sortscore": // only a skiplist keeps the sign of -0, and the encodings differ after SORT
		if score := g.draw("score"); score != "-0" {
			return score
		}
		return "0"
	case "scorelimit":
		return g.mixed(6, scoreLimits, func() string { return g.pick([]string{"", "", "("}) + strconv.Itoa(g.rng.IntN(9)-4) })
	case "bittype":
		return g.mixed(6, bitTypes, func() string { return g.pick([]string{"u", "i"}) + strconv.Itoa(1+g.rng.IntN(63)) })
	case "bitpos":
		return g.mixed(6, bitPositions, func() string {
			return g.pick([]string{"", "#"}) + strconv.Itoa(g.rng.IntN(100))
		})
	case "element":
		return g.mixed(6, values, func() string { return strconv.Itoa(g.rng.IntN(10_000)) })
	case "command":
		return g.letterCase(g.pick(commandNames))
	case "digest":
		return g.mixed(8, badDigests, func() string { return g.letterCase(fmt.Sprintf("%016x", xxh3.HashString(g.draw("token")))) })
	case "glob":
		return g.glob()
	case "dump":
		return g.dump()
	}
	return g.time(name)
}

// mixed returns an edge case from pool with probability 1/special, and otherwise calls usual.
func (g *Generator) mixed(special int, pool []string, usual func() string) string {
	if g.rng.IntN(special) == 0 {
		return g.pick(pool)
	}
	return usual()
}

// time returns a random expiry. Unless Options.MaxTTL is set, the expiry is far enough in the
// future or the past that its effect does not depend on when the command runs.
func (g *Generator) time(name string) string {
	g.timed = true
	if g.rng.IntN(4) == 0 {
		return g.pick(times)
	}
	from, ttl := g.now, 100_000*time.Second+time.Duration(g.rng.Int64N(1e11))*time.Millisecond
	if g.maxTTL > 0 && g.rng.IntN(3) != 0 {
		from, ttl = time.Now(), time.Millisecond+time.Duration(g.rng.Int64N(int64(g.maxTTL)))
	}
	switch name {
	case "seconds":
		return strconv.FormatInt(int64((ttl+time.Second-1)/time.Second), 10)
	case "millis":
		return strconv.FormatInt(ttl.Milliseconds(), 10)
	case "unix":
		return strconv.FormatInt(from.Add(ttl).Unix(), 10)
	case "unixms":
		return strconv.FormatInt(from.Add(ttl).UnixMilli(), 10)
	}
	panic("no pool named " + name)
}

// degrees returns a coordinate. Most are close to near, so that searches find members; the rest are
// anywhere in span.
func (g *Generator) degrees(near, span float64) string {
	d := near + g.rng.Float64()*3
	if g.rng.IntN(3) == 0 {
		d = (g.rng.Float64() - 0.5) * span
	}
	return strconv.FormatFloat(d, 'f', g.rng.IntN(15), 64)
}

func (g *Generator) value() string {
	switch g.rng.IntN(8) {
	case 0:
		return g.draw("number")
	case 1:
		b := make([]byte, g.rng.IntN(70))
		for i := range b {
			b[i] = byte(g.rng.Uint32())
		}
		return string(b)
	case 2:
		return strings.Repeat(g.draw("word"), 1+g.rng.IntN(12))
	case 3:
		if g.rng.IntN(8) == 0 {
			return strings.Repeat(g.pick([]string{"x", "ab", "\x00", "\xff\x0f"}), g.pickInt(bigLengths)/2)
		}
	}
	return g.pick(values)
}

// item returns a list element. It usually comes from a small pool, so that LINSERT, LREM and LPOS
// find matches.
func (g *Generator) item() string {
	if g.rng.IntN(8) == 0 {
		return g.value()
	}
	return g.pick(items)
}

func (g *Generator) pickInt(pool []int) int { return pool[g.rng.IntN(len(pool))] }

// crcTable is the CRC-64 (Jones, reflected) that ends a DUMP payload.
var crcTable = crc64.MakeTable(bits.Reverse64(0xad93d23594c935a9))

// dump returns a DUMP payload for a plain or integer-encoded string, sometimes with an invalid
// version or checksum.
func (g *Generator) dump() string {
	var b []byte
	if g.rng.IntN(2) == 0 {
		s := g.draw("word")
		b = append([]byte{0, byte(len(s))}, s...)
	} else {
		b = []byte{0, 0xC0, byte(g.rng.Uint32())}
	}
	version := uint16(10)
	corruption := g.rng.IntN(8)
	if corruption == 0 {
		version = 999
	}
	b = binary.LittleEndian.AppendUint16(b, version)
	sum := ^crc64.Update(^uint64(0), crcTable, b)
	if corruption == 1 {
		sum++
	}
	b = binary.LittleEndian.AppendUint64(b, sum)
	if corruption == 2 {
		b = b[:g.rng.IntN(len(b))]
	}
	return string(b)
}
