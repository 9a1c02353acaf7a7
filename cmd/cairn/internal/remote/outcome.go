package remote

import (
	"errors"
	"strings"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// Outcome describes whether a request was executed, and whether another attempt can succeed.
type Outcome int

// The outcomes of a request.
const (
	Final     Outcome = iota // a success, or an error that another attempt would repeat
	Transient                // not executed: a redirection, or a request to try again later
	Blocked                  // not executed: the node waits for a script, its primary or replicas
	ReadOnly                 // not executed: the node is a replica
	Uncertain                // may have been executed: repeat only an idempotent request
)

// Classify returns the outcome of a request that ended with err.
func Classify(err error) Outcome {
	if err == nil || errors.As(err, new(permanentError)) {
		return Final
	}
	var reply wire.ReplyError
	if !errors.As(err, &reply) {
		return Uncertain
	}
	v := wire.Value{Kind: '-', Text: string(reply)}
	switch _, redirected := v.Redirect(""); {
	case redirected, v.Temporary():
		return Transient
	case v.Code() == "BUSY", v.Code() == "MASTERDOWN", v.Text == resp.ErrNoReplicas:
		return Blocked
	case v.Code() == "READONLY":
		return ReadOnly
	case v.Code() == "NOREPLICAS", strings.HasPrefix(v.Text, resp.ErrWriteUncertain):
		return Uncertain
	}
	return Final
}

// Permanent makes the outcome of err Final, so that a Client does not retry. It preserves nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }
