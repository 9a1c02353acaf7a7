package load

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/server/config"
)

// emulation replaces commands with scripts, for a node that cannot select the source's dialect:
// Redis or Valkey. If scripts are denied, those commands fail.
type emulation struct {
	source, target Dialect
	cairn          bool // the target may be Cairn
}

const (
	rootKindScript = `local key = KEYS[1]
local kind = redis.call('JSON.TYPE', key)
if not kind then return 0 end
local array = (kind.ok or kind) == 'array'
`
	dropEmptyScript = rootKindScript + `local n = redis.call('JSON.DEL', key, ARGV[1])
if n > 0 and redis.call(array and 'JSON.ARRLEN' or 'JSON.OBJLEN', key) == 0 then redis.call('JSON.DEL', key) end
return n`
	keepEmptyScript = rootKindScript + `local at = redis.call('PEXPIRETIME', key)
local n = redis.call('JSON.DEL', key, ARGV[1])
if redis.call('EXISTS', key) == 0 then
  redis.call('JSON.SET', key, '$', array and '[]' or '{}')
  if at > 0 then redis.call('PEXPIREAT', key, at) end
end
return n`
	setEachScript = `for i, key in ipairs(KEYS) do redis.call('JSON.SET', key, ARGV[2*i-1], ARGV[2*i]) end`
	overlapScript = `return redis.error_reply('ERR the paths of a key may overlap, and the target resolves such paths differently from the source')`
)

// translate returns a command that has the same effect on the target as args had on the source.
func (e *emulation) translate(args []string) []string {
	switch name := strings.ToUpper(args[0]); {
	case (name == "JSON.DEL" || name == "JSON.FORGET") && len(args) == 3:
		return e.deletePath(args)
	case name == "JSON.MSET" && len(args) > 4 && len(args)%3 == 1:
		return e.setPaths(args)
	}
	return args
}

func (e *emulation) deletePath(args []string) []string {
	drops := e.source.deletesEmptyDocuments()
	if e.source == "" || drops == e.target.deletesEmptyDocuments() {
		return args
	}
	if p, err := jsonpath.Parse([]byte(args[2])); err == nil && p.IsRoot() {
		return args
	}
	if drops {
		return []string{"EVAL", dropEmptyScript, "1", args[1], args[2]}
	}
	return []string{"EVAL", keepEmptyScript, "1", args[1], args[2]}
}

func (e *emulation) setPaths(args []string) []string {
	likeRedis := e.target.redis() >= config.Redis8 || e.target.redis() != 0 && !e.cairn
	if likeRedis && e.source != valkeyDialect {
		return args
	}
	if e.source.redis() != 0 && slices.ContainsFunc(SplitJSONMSet(args), pathsMayOverlap) {
		return []string{"EVAL", overlapScript, "1", args[1]}
	}
	var names, writes []string
	for triplet := range slices.Chunk(args[1:], 3) {
		names, writes = append(names, triplet[0]), append(writes, triplet[1:]...)
	}
	return slices.Concat([]string{"EVAL", setEachScript, strconv.Itoa(len(names))}, names, writes)
}

// plainPath matches a subset of the paths in which each location has only one spelling.
var plainPath = regexp.MustCompile(`^\$(\.\w+|\[(0|[1-9]\d*)\])*$`)

// pathsMayOverlap reports whether a write of a JSON.MSET for one key can change what another of its
// paths matches.
func pathsMayOverlap(args []string) bool {
	var paths []string
	for i := 2; i < len(args); i += 3 {
		if !plainPath.MatchString(args[i]) {
			return len(args) > 4
		}
		paths = append(paths, strings.ReplaceAll(args[i], "[", ".[")+".")
	}
	slices.Sort(paths)
	for i := 1; i < len(paths); i++ {
		if strings.HasPrefix(paths[i], paths[i-1]) {
			return true
		}
	}
	return false
}
