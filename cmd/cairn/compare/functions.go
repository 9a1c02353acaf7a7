package compare

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// library is the code that the primaries of one side hold under one library name.
type library struct {
	// versions maps the hash of each version of the code to a node that has it.
	versions map[[sha256.Size]byte]string
	holders  []string
}

// compareFunctions requires every library of the source on every primary of the target. A source
// cluster may have a library on only some of its primaries, since Redis does not distribute them.
func (w *worker) compareFunctions() error {
	deadline := time.Now().Add(w.opts.Settle)
	for {
		final := time.Now().After(deadline)
		var libraries [2]map[string]*library
		for side, c := range w.clients {
			var err error
			if libraries[side], err = c.libraries(); err != nil {
				return err
			}
		}
		differences := w.diffLibraries(libraries)
		if len(differences) == 0 || final {
			w.result.Libraries = len(libraries[src])
			for _, d := range differences {
				w.report(d)
			}
			return nil
		}
		if err := wake.Sleep(w.ctx, w.opts.Settle/10); err != nil {
			return err
		}
	}
}

func (c *client) libraries() (map[string]*library, error) {
	libraries := map[string]*library{}
	for _, addr := range c.layout.Load().nodes {
		v, err := c.call(addr, 0, "FUNCTION", "LIST", "WITHCODE")
		if err != nil {
			return nil, err
		}
		if v.IsError() && !isUnknownCommand(v) { // Redis before 7.0 has no functions
			return nil, c.failure(addr, replyError("FUNCTION LIST", v))
		}
		for _, entry := range v.Elems {
			r := parseRecord(entry)
			l := libraries[r["library_name"]]
			if l == nil {
				l = &library{versions: map[[sha256.Size]byte]string{}}
				libraries[r["library_name"]] = l
			}
			l.versions[sha256.Sum256([]byte(r["library_code"]))] = addr
			l.holders = append(l.holders, addr)
		}
	}
	return libraries, nil
}

func (w *worker) diffLibraries(libraries [2]map[string]*library) (differences []Difference) {
	for _, name := range slices.Sorted(maps.Keys(libraries[src])) {
		if f := w.diffLibrary(libraries[src][name], libraries[dst][name]); f != nil {
			differences = append(differences, Difference{Kind: f.kind, Library: name, Detail: f.detail})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(libraries[dst])) {
		if libraries[src][name] == nil && !w.opts.IgnoreExtra && w.opts.Scope.IsZero() {
			differences = append(differences, Difference{Kind: Extra, Library: name, Detail: "only in the target"})
		}
	}
	return differences
}

func (w *worker) diffLibrary(source, target *library) *finding {
	if target == nil {
		return &finding{Missing, "only in the source"}
	}
	if len(source.versions) > 1 {
		return &finding{Unverified, "the primaries of the source have different versions"}
	}
	for version, addr := range target.versions {
		if _, ok := source.versions[version]; !ok {
			return &finding{Value, "the code differs on " + escape(addr)}
		}
	}
	for _, addr := range w.target.layout.Load().nodes {
		if !slices.Contains(target.holders, addr) {
			return &finding{Missing, "not loaded on " + escape(addr)}
		}
	}
	return nil
}
