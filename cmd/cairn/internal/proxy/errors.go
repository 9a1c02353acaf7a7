package proxy

import (
	"errors"
	"strings"

	"github.com/cairndb/cairn/server/resp"
)

// replyError fails one request with its text as the reply. Nothing of another reply to that request
// may have been written, and no link may have an unread reply to it.
type replyError string

func (e replyError) Error() string { return string(e) }

const (
	errMemory    replyError = "OOM not enough memory in cairn proxy; send smaller requests, or raise --memory"
	errCrossSlot replyError = resp.ErrCrossSlot + "; use a hash tag, or start cairn proxy with --namespace for this user, " +
		"or with --split-transactions if it uses MULTI only to batch"
	errOvertaken replyError = "TRYAGAIN The request was not executed, because its slot was unavailable or moving, " +
		"and a later request for that slot has overtaken it"
	errAbandoned replyError = "ERR The request was not executed, because the client closed its side of the connection while it was " +
		"delayed; read all replies before closing"
	errOwnersChanged  replyError = "TRYAGAIN Slots changed owner while the request ran, so it may have missed some"
	errPrimaryChanged replyError = "ERR a primary that this client wrote to has been replaced or disconnected, " +
		"so its writes cannot be confirmed"
	errNoDatabase replyError = "ERR no database is selected, because the last SELECT failed; " +
		"select another one, or check cluster-databases on the nodes"
	errProtected replyError = "DENIED cairn proxy is running in protected mode, because the default user has no password, " +
		"and accepts connections only from the loopback interface. Set a password for the default user on all nodes. " +
		"On a trusted network, you can instead start the proxy with --protected-mode no."
)

// These errors end a session.
var (
	errUnknownOutcome   = errors.New("the reply to a write was lost")
	errSubscriptionLost = errors.New("the connection to the node that had the client's subscriptions was lost")
	errMalformedReply   = errors.New("a node sent a malformed reply")
	errHTTP             = errors.New("possible cross-protocol attack: the client sent POST or Host")
	errStalled          = errors.New("the client holds scarce memory, and has stopped reading its replies or sending its request")
	errClientGone       = errors.New("the client has disconnected")
)

// errFarewell means that a node has closed a link without running any of its unanswered requests.
var errFarewell = errors.New("the node has closed the connection")

func wrongArity(name string) replyError {
	return replyError("ERR wrong number of arguments for '" + name + "' command")
}

func notAvailable(name, where string) replyError {
	return replyError("ERR '" + name + "' is not available " + where + "through cairn proxy; connect to a node")
}

func isReplyError(err error) bool {
	_, ok := errors.AsType[replyError](err)
	return ok
}

func errorReply(text string) []byte {
	var w resp.Writer
	w.Error(text)
	return w.Buf
}

func errorCode(text string) string {
	code, _, _ := strings.Cut(text, " ")
	return code
}
