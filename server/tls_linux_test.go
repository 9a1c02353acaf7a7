package server

import (
	"errors"
	"testing"
)

// tls.Conn answers each key update request with a record, even if the peer never reads. The unsent
// records must not accumulate without limit.
func TestUnsentTLSRecordsAreBounded(t *testing.T) {
	t.Parallel()
	conn, record := transport{new(tlsState)}, make([]byte, 27)
	for sent := 0; sent <= maxUnsent+len(record); sent += len(record) {
		if _, err := conn.Write(record); errors.Is(err, errUnsent) && sent > encryptBatch {
			return
		}
	}
	t.Errorf("%d bytes are buffered", len(*conn.out))
}
