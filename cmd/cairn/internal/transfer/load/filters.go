package load

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/engine/types/cuckoo"
	"github.com/cairndb/cairn/server/wire"
)

// Redis logs some commands on filters and sketches even if it rejects their items. A rejection by
// the target then loses nothing, provided that it follows from the source's data alone. A filter
// that the target already had, or whose growth the target's configuration limits, can be full
// although the source's is not.

const errBloomFull, errCuckooFull = "ERR non scaling filter is full", "ERR Filter is full"

// loggedRejections has the start of the error with which each command still reaches the log. Other
// commands, such as CF.ADD, CMS.MERGE and those of t-digests, are logged only if they succeed.
var loggedRejections = map[string]string{
	"BF.ADD": errBloomFull, "BF.MADD": errBloomFull, "BF.INSERT": errBloomFull,
	"CF.INSERT": errCuckooFull, "CF.INSERTNX": errCuckooFull,
	"CMS.INCRBY":  "CMS: INCRBY overflow", // the counters saturate
	"TOPK.INCRBY": "TopK: increment must be an integer",
}

// RejectsLikeSource reports whether the target rejects the same items of a logged command as the
// source did. If so, a reply for which IsLoggedRejection is true is not a failure.
func (o *Observer) RejectsLikeSource(db int, args []string) bool {
	switch text := loggedRejections[strings.ToUpper(args[0])]; {
	case text == "" || len(args) < 3:
		return false
	case text == errBloomFull || text == errCuckooFull:
		iterations, fixed := o.filters[filterAt(db, args[1])]
		return fixed && cuckoo.WithinEvictionBudget(len(args)-3, uint64(iterations))
	}
	return true
}

// IsLoggedRejection reports whether Redis logs a command despite why, a result of Rejection.
func IsLoggedRejection(name, why string) bool {
	text, ok := loggedRejections[strings.ToUpper(name)]
	return ok && strings.HasPrefix(why, text)
}

// sendRejectable sends a command for which RejectsLikeSource is true.
func (l *Loader) sendRejectable(db int, args []string) error {
	slot := -1
	if l.topology.Cluster {
		slot = slotOf(args[1])
	}
	return l.submit(sentCommand{args: args, db: db, slot: slot, replied: func(v wire.Value, _ string) {
		if _, why := Rejection(args, v); IsLoggedRejection(args[0], why) {
			v = wire.Value{}
		}
		l.count(args, v)
	}})
}

// maxFixedFilters limits fixedFilters to about 50 MiB. Rejections by further filters are failures.
const maxFixedFilters = 1 << 20

// fixedFilters has the filters that the source has defined as non-scaling, with the MAXITERATIONS
// of cuckoo filters. It is 0 for the default.
type fixedFilters map[filterID]uint16

type filterID struct {
	db   int
	hash uint64 // of the key
}

func filterAt(db int, key string) filterID { return filterID{db, xxh3.HashString(key)} }

func (f *fixedFilters) observe(db int, name string, args []string) {
	if iterations, fixed := definesFixedFilter(name, args); fixed {
		f.add(filterAt(db, args[1]), iterations)
	} else if len(*f) > 0 {
		f.followKeys(db, name, args)
	}
}

func (f *fixedFilters) add(id filterID, iterations uint16) {
	if *f == nil {
		*f = fixedFilters{}
	}
	if len(*f) < maxFixedFilters {
		(*f)[id] = iterations
	}
}

// followKeys applies a command that deletes, replaces or moves keys.
func (f *fixedFilters) followKeys(db int, name string, args []string) {
	switch {
	case name == "FLUSHALL" || name == "FLUSHDB":
		maps.DeleteFunc(*f, func(id filterID, _ uint16) bool { return name == "FLUSHALL" || id.db == db })
	case name == "DEL" || name == "UNLINK":
		for _, key := range args[1:] {
			delete(*f, filterAt(db, key))
		}
	case len(args) < 3:
	case payloadIn(name, args) != "", name == "BF.RESERVE", name == "CF.RESERVE":
		delete(*f, filterAt(db, args[1]))
	case name == "SWAPDB":
		f.swap(args[1], args[2])
	case name == "RENAME" || name == "RENAMENX" || name == "COPY" || name == "MOVE":
		from, to := filterAt(db, args[1]), filterAt(db, args[2])
		if name == "MOVE" {
			to = from
		}
		if other, ok := targetDB(args); ok {
			to.db = other
		}
		iterations, fixed := (*f)[from]
		if delete(*f, to); name != "COPY" {
			delete(*f, from)
		}
		if fixed {
			f.add(to, iterations)
		}
	}
}

func (f *fixedFilters) swap(first, second string) {
	a, errA := strconv.Atoi(first)
	b, errB := strconv.Atoi(second)
	if errA != nil || errB != nil {
		return
	}
	swapped := make(fixedFilters, len(*f))
	for id, iterations := range *f {
		if id.db == a || id.db == b {
			id.db = a + b - id.db
		}
		swapped[id] = iterations
	}
	*f = swapped
}

// definesFixedFilter reports whether a command creates a filter that cannot grow. Packages bloom
// and cuckoo document the headers and the fields.
func definesFixedFilter(name string, args []string) (iterations uint16, fixed bool) {
	const nonScaling, optionsAt, iterationsAt, expansionAt = 8, 12, 34, 36
	switch {
	case len(args) < 3:
	case name == "BF.RESERVE" || name == "BF.INSERT" || name == "CF.RESERVE":
		return parseFilterOptions(args[2:])
	case name == "BF.LOADCHUNK" && len(args) == 4 && args[2] == "1" && len(args[3]) > optionsAt:
		return 0, args[3][optionsAt]&nonScaling != 0
	case name == "CF.LOADCHUNK" && len(args) == 4 && args[2] == "1" && len(args[3]) >= expansionAt+2:
		le, header := binary.LittleEndian, []byte(args[3])
		return le.Uint16(header[iterationsAt:]), le.Uint16(header[expansionAt:]) == 0
	}
	payload := payloadIn(name, args)
	if fields := leadingIntegers(payload, bloomType, 3); fields != nil {
		return 0, fields[2]&nonScaling != 0
	}
	if fields := leadingIntegers(payload, cuckooType, 7); fields != nil {
		return uint16(fields[5]), fields[6] == 0
	}
	return 0, false
}

func parseFilterOptions(options []string) (iterations uint16, fixed bool) {
	if i := slices.IndexFunc(options, func(s string) bool { return strings.EqualFold(s, "ITEMS") }); i >= 0 {
		options = options[:i]
	}
	for i := 1; i < len(options); i++ {
		switch strings.ToUpper(options[i-1]) {
		case "EXPANSION":
			fixed = options[i] == "0"
		case "MAXITERATIONS":
			n, _ := strconv.ParseUint(options[i], 10, 16) // the target rejects an invalid number
			iterations = uint16(n)
		}
	}
	return iterations, (fixed || hasOption(options, "NONSCALING")) && !hasOption(options, "NOCREATE")
}

// leadingIntegers returns the first n fields of a module's value, or nil for any other payload.
func leadingIntegers(payload, module string, n int) (fields []uint64) {
	if open := moduleFields(payload, module); open != nil {
		for r := open(); len(fields) < n; {
			fields = append(fields, r.Uint())
		}
	}
	return fields
}
