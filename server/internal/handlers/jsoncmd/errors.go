package jsoncmd

import (
	"errors"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/resp"
)

// replyError is an error whose text is the complete reply.
type replyError string

func (e replyError) Error() string { return string(e) }

// Error replies that match Redis's. Some have no error code.
const (
	errKeyType      replyError = "Existing key has wrong Redis type"
	errInteger      replyError = "Couldn't parse as integer"
	errSyntax       replyError = resp.ErrSyntax
	errNoKey        replyError = "ERR could not perform this operation on a key that doesn't exist"
	errNotAtRoot    replyError = "ERR new objects must be created at the root"
	errNotStatic    replyError = "ERR wrong static path"
	errNoElement    replyError = "ERR array index out of range"
	errInsertIndex  replyError = "ERR index out of bounds"
	errNoPath       replyError = "ERR Path does not exist"
	errNoArray                 = errNoPath + " or not an array"
	errNoObject                = errNoPath + " or not an object"
	errNoString                = errNoPath + " or not a string"
	errNoBool                  = errNoPath + " or not a bool"
	errNoNumber                = errNoPath + " or does not contains a number"
	errOperand      replyError = "ERR bad input number"
	errNotFinite    replyError = "ERR result is not a number"
	errOverflow     replyError = "ERR numeric overflow"
	errTooDeep      replyError = "ERR recursion limit exceeded"
	errBadPrecision replyError = "ERR invalid FPHA type"
)

// Error replies for Cairn's own limits.
const (
	errTooMuchWork    replyError = "ERR the path is too expensive to evaluate"
	errTooManyMatches replyError = "ERR the path matches too many values for one write"
	errReplyTooLarge  replyError = "ERR the reply is too large for the size of the document"
	errFormat         replyError = "ERR the FORMAT option of JSON.GET is not supported"
	errPopTooLarge    replyError = "ERR the popped elements exceed proto-max-bulk-len; use JSON.GET and JSON.DEL"
)

// errNeedsWorker is not a reply. It rolls a request back and runs it again on a worker.
var errNeedsWorker = errors.New("the request takes too long for the event loop")

func wrongKind(want string, found json.Kind) error {
	return replyError("WRONGTYPE wrong type of path value - expected " + want + " but found " + kindNames[found])
}

var kindNames = [...]string{
	json.Null: "null", json.Bool: "boolean", json.Int: "integer", json.Uint: "integer", json.Float: "number",
	json.String: "string", json.Array: "array", json.Object: "object",
}

// replyFor returns the reply for err, or "" if err is not specific to JSON.
func replyFor(err error) replyError {
	var (
		reply      replyError
		pathSyntax *jsonpath.SyntaxError
		textSyntax *json.SyntaxError
	)
	switch {
	case errors.As(err, &reply):
		return reply
	case errors.As(err, &pathSyntax), errors.As(err, &textSyntax):
		return replyError(err.Error())
	case errors.Is(err, types.ErrWrongType):
		return errKeyType
	case errors.Is(err, json.ErrDepth):
		return errTooDeep
	case errors.Is(err, jsonpath.ErrBudget):
		return errTooMuchWork
	}
	return ""
}
