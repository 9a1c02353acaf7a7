package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// errOtherSlot has a status of its own, on which the page offers renameRequest.Move.
var errOtherSlot = httpError{http.StatusPreconditionRequired,
	"the new name is in another hash slot, so the cluster cannot rename the key atomically: allow the copy, or use a name with the same {hash tag}"}

type renameRequest struct {
	elementRef
	To   string // see typedName
	Move bool   // the key may be copied to another slot and then deleted
}

// rename renames a key, unless the new name exists.
func (c *Console) rename(s *session, r *http.Request) (any, error) {
	var req renameRequest
	if err := read(r, &req); err != nil {
		return nil, err
	}
	to, err := typedName(req.To)
	if err != nil {
		return nil, err
	}
	key := string(req.Key)
	renamed := foundKey{Key: []byte(to), Word: human.Word(to), Type: req.Type, TTL: -1, Size: -1}
	err = c.withKey(r.Context(), s, req.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, kind wire.Value) error {
		if err := req.checkType(kind); err != nil || to == key {
			return err
		}
		v, err := do(conn, "RENAMENX", key, to)
		switch {
		case v.Code() == "CROSSSLOT" && req.Move:
			return c.moveKey(r.Context(), s, conn, req.elementRef, to)
		case v.Code() == "CROSSSLOT":
			return errOtherSlot
		case err == nil && v.Int() == 0:
			return alreadyExists(to)
		}
		return err
	})
	c.audit(r.Context(), s, req.DB, "rename", err, key, to)
	return renamed, err
}

// moveKey renames a key across slots. It deletes the original only if the copy is acknowledged and
// the original is unchanged, so a failure can leave both keys but never loses a write.
func (c *Console) moveKey(ctx context.Context, s *session, conn *wire.Conn, from elementRef, to string) error {
	key := string(from.Key)
	kind, err := watchKey(conn, key)
	if err != nil {
		return err
	}
	if err := from.checkType(kind); err != nil {
		return err
	}
	restore, err := restoreCommand(conn, from, to)
	if err != nil {
		return err
	}
	// Queuing checks the permission to delete before anything is written.
	if err := enqueue(conn, []string{"DEL", key}); err != nil {
		return err
	}
	err = c.withKey(ctx, s, from.DB, restore, to, func(*wire.Conn, wire.Value) error { return nil })
	if wire.IsReply(err, "BUSYKEY") {
		return alreadyExists(to)
	} else if err != nil {
		return err
	}
	if err := commit(conn); errors.Is(err, errContended) {
		return httpError{http.StatusConflict, "another client changed the key during the copy, so it was not deleted; " + human.Word(to) + " has its earlier value"}
	} else if err != nil {
		return fmt.Errorf("copied the key to %s, but failed to delete the original: %w", human.Word(to), err)
	}
	return nil
}

// restoreCommand returns the command that creates a copy of a key, with the same expiry time.
func restoreCommand(conn *wire.Conn, from elementRef, to string) ([]string, error) {
	const advice = ": use a name with the same {hash tag}"
	key := string(from.Key)
	if from.Type == seriesType {
		info, err := do(conn, "TS.INFO", key)
		if err != nil {
			return nil, err
		}
		if len(info.Field("rules").Elems) > 0 || info.Field("sourceKey").Text != "" {
			return nil, httpError{http.StatusConflict, "moving the series to another slot would end its compaction rules" + advice}
		}
	}
	expiry, err := do(conn, "PEXPIRETIME", key)
	if err != nil {
		return nil, err
	}
	dump, err := do(conn, "DUMP", key)
	switch {
	case errors.Is(err, errLargeReply):
		return nil, httpError{http.StatusRequestEntityTooLarge, "the console moves keys of up to " + human.Bytes(maxReply) + " to another slot" + advice}
	case dump.Null:
		return nil, errKeyGone
	}
	return []string{"RESTORE", to, strconv.FormatInt(max(expiry.Int(), 0), 10), dump.Text, "ABSTTL"}, err
}
