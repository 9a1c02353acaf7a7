package console

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/cairndb/cairn/server/wire"
)

// maxAttempts limits how often a transaction is prepared while other clients write to its key.
const maxAttempts = 30

var errContended = httpError{http.StatusConflict, "other clients keep changing the key, so nothing was written: try again"}

// transact calls prepare with the key's type, and runs the commands that it returns, unless the
// key has changed in between. In that case it starts again.
func transact(conn *wire.Conn, key string, prepare func(kind wire.Value) ([][]string, error)) error {
	for range maxAttempts {
		kind, err := watchKey(conn, key)
		if err != nil {
			return err
		}
		commands, err := prepare(kind)
		if err != nil {
			return err
		}
		if err := enqueue(conn, commands...); err != nil {
			return err
		}
		if err := commit(conn); !errors.Is(err, errContended) {
			return err
		}
	}
	return errContended
}

// watchKey watches a key and returns its type.
func watchKey(conn *wire.Conn, key string) (wire.Value, error) {
	if v, err := do(conn, "WATCH", key); wire.IsReply(err, "NOPERM") {
		return v, fmt.Errorf("%w (the console needs +@transaction to detect concurrent changes)", err)
	} else if err != nil {
		return v, err
	}
	return do(conn, "TYPE", key)
}

// enqueue starts a transaction. After an error, closing the connection discards it.
func enqueue(conn *wire.Conn, commands ...[]string) error {
	for _, request := range append([][]string{{"MULTI"}}, commands...) {
		if _, err := do(conn, request...); err != nil {
			return err
		}
	}
	return nil
}

// commit runs the transaction. It returns errContended if a watched key has changed.
func commit(conn *wire.Conn) error {
	v, err := do(conn, "EXEC")
	if err == nil && v.Null {
		return errContended
	}
	for _, result := range v.Elems {
		if result.IsError() {
			return result.Err()
		}
		if result.Null {
			return errors.New("the node did not apply the change")
		}
	}
	return err
}
