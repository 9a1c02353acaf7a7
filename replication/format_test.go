package replication

import (
	"net"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// laterType is a type that needs data format 2.
const laterType keys.Type = 254

func init() { keys.RegisterType(laterType) }

// TestOldReplicaNeverReceivesFormat2 raises the format without a veto, as happens on a replica that
// serves other replicas, or if an old replica connects during the commit.
func TestOldReplicaNeverReceivesFormat2(t *testing.T) {
	t.Parallel()
	primary, current := newNode(t, "primary"), newNode(t, "current")
	current.follow(primary)
	converge(t, primary, current)
	if err := primary.m.CheckReplicasRead(engine.MaxFormat); err != nil {
		t.Errorf("CheckReplicasRead rejected a replica of the current release: %v", err)
	}
	_, ended := acking(t, primary, "old")
	if err := primary.m.CheckReplicasRead(2); err == nil {
		t.Error("the old replica was not reported")
	}

	store := primary.m.Store()
	k := store.Key("later")
	if err := store.Update(func(tx *engine.Txn) error { return tx.Put(k, keys.Header{Type: laterType}, nil) }, k); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the old replica is disconnected", func() bool { return len(ended) > 0 })
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "upgrade the replica") {
		t.Errorf("the session ended with %v, want a request to upgrade the replica", err)
	}
	converge(t, primary, current)
	if got := current.m.Store().Format(); got != 2 {
		t.Errorf("the current replica has format %d", got)
	}

	ours, theirs := net.Pipe()
	_ = ours.Close()
	var args [][]byte
	for _, a := range (&hello{nodeID: "old", full: true}).args()[1:] {
		args = append(args, []byte(a))
	}
	if err := primary.m.HandleSync(theirs, args); err == nil || !strings.Contains(err.Error(), "upgrade the replica") {
		t.Errorf("the handshake ended with %v, want a request to upgrade the replica", err)
	}
}
