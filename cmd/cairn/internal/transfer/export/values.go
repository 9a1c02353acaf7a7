package export

import (
	"context"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

// Payload calls emit with the JSON Lines records of a key, whose value is a DUMP payload. head has
// the key's database, name and expiry.
func Payload(head record.Record, payload string, emit func(*record.Record) error) error {
	return emitPayload(head, []byte(payload), record.JSONL.PartSize(), emit)
}

// Fetch is like Payload, but reads the value from the node that serves the key. It emits nothing if
// the key does not exist. A large value is read in parts, and can change between them.
func Fetch(ctx context.Context, client *keytool.Client, db int, k keytool.Key, emit func(*record.Record) error) error {
	return newLiveReader(client, record.JSONL, false, emit).key(ctx, db, k)
}
