package replication

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
)

func TestOldReplicaIsRejected(t *testing.T) {
	t.Parallel()
	primary := newNode(t, "primary")
	ours, theirs := net.Pipe()
	defer ours.Close()
	var args [][]byte
	for _, a := range (&hello{nodeID: "old", addr: "10.0.0.2", port: 7000, maxFormat: oldestMaxFormat - 1}).args()[1:] {
		args = append(args, []byte(a))
	}
	ended := make(chan error)
	go func() { ended <- primary.m.HandleSync(theirs, args) }()
	const want = "-ERR replica 10.0.0.2:7000 runs a release before 1.0.0-rc.1"
	if line, err := readLine(bufio.NewReader(ours)); !strings.HasPrefix(line, want) {
		t.Fatalf("got %q, %v; want %q", line, err, want)
	}
	if err := <-ended; err == nil || len(primary.m.Status().Replicas) > 0 {
		t.Errorf("the session ended with %v, want an error and no replica", err)
	}
}

func TestReplicaVetoesLaterFormat(t *testing.T) {
	t.Parallel()
	a, _ := newPair(t, 1)
	a.must(a.m.CheckReplicasRead(engine.MaxFormat))
	if err := a.m.CheckReplicasRead(engine.MaxFormat + 1); err == nil {
		t.Error("the replica was not reported")
	}
	if err := (&hello{maxFormat: a.m.Store().Format() - 1}).checkReads(a.m.Store()); err == nil {
		t.Error("a replica that cannot read the store was accepted")
	}
}
