package load

import (
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// scriptRejections are the temporary errors with which a node refuses to run a script.
var scriptRejections = []string{
	resp.ErrTryAgain, resp.ErrSlotMoving, resp.ErrOtherDB,
	resp.ErrClusterDown, resp.ErrSlotUnserved, resp.ErrReadsOnly, resp.ErrNodeStopping, resp.ErrSuperseded,
	resp.ErrLoading, resp.ErrStopping, "LOADING Valkey is loading the dataset in memory",
}

var errScriptFailed = errors.New("the script has returned an error")

// isScriptError reports whether v has the code of a temporary error, but is the result of a script.
// That script may already have written, so it must not be sent again.
func (c *sentCommand) isScriptError(v wire.Value) bool {
	return v.Temporary() && hasAnyPrefix(strings.ToUpper(c.args[0]), "EVAL", "FCALL") && !slices.Contains(scriptRejections, v.Text)
}
