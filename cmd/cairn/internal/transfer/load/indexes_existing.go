package load

import (
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
)

// existingIndexes keeps a load from silently changing the results of the target's own searches.
type existingIndexes struct {
	// kept is the index that the last FT.CREATE found on the target and did not replace.
	kept *indexdef.Definition
	// aliases has the aliases that the load has set, up to maxReports.
	aliases map[aliasID]bool
}

type aliasID struct {
	db   int
	name string
}

// extendsKept reports whether a command adds synonyms or an alias to the kept index. They belong to
// the definition that was rejected.
func (e *existingIndexes) extendsKept(db int, args []string) bool {
	switch name := strings.ToUpper(args[0]); {
	case e.kept == nil || e.kept.DB != db:
	case name == "FT.SYNUPDATE":
		return args[1] == e.kept.Name
	case name == "FT.ALIASADD" || name == "FT.ALIASUPDATE":
		return args[len(args)-1] == e.kept.Name
	}
	return false
}

// describeAliasMove returns a note if a command takes an alias of the target's own from its index.
func (e *existingIndexes) describeAliasMove(db int, args []string, call indexdef.Call) (string, error) {
	id := aliasID{db, args[1]}
	if !strings.EqualFold(args[0], "FT.ALIASUPDATE") || len(args) != 3 || e.aliases[id] {
		return "", nil
	}
	if e.aliases == nil {
		e.aliases = map[aliasID]bool{}
	}
	if len(e.aliases) < maxReports {
		e.aliases[id] = true
	}
	info, err := call("FT.INFO", id.name)
	old := &indexdef.Definition{DB: db, Name: info.Field("index_name").Text}
	if old.Name == "" || old.Name == args[2] {
		return "", err
	}
	return fmt.Sprintf("note: moved the target's alias %s from the %s to %s", quoted(id.name), old, quoted(args[2])), nil
}
