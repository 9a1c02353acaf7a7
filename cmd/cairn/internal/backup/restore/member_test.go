package restore

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// fakeMember serves a status on a free port, and returns a Member that has it as its only peer.
func fakeMember(t *testing.T, s memberStatus) (*Member, *responder) {
	t.Helper()
	r, err := startResponder(memberStatus{Addr: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.stop)
	s.Addr = r.listener.Addr().String()
	r.set(s)
	return &Member{Stderr: io.Discard, Nodes: []string{"self", s.Addr}, Shards: 2, Client: &admin.Client{Timeout: time.Minute}}, r
}

func TestMembersAgreeOnTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		own, other memberStatus
		want       int64
		wantErr    string
	}{
		{want: 9},
		{other: memberStatus{Time: 5}, want: 5},
		{own: memberStatus{Time: 4}, want: 4},
		{own: memberStatus{Time: 4}, other: memberStatus{Time: 5}, wantErr: "another point in time"},
		{other: memberStatus{Request: 1}, wantErr: "other arguments"},
	} {
		m, _ := fakeMember(t, c.other)
		got, err := m.agreeOnTime(t.Context(), c.own, time.UnixMilli(9))
		if (err != nil) != (c.wantErr != "") || err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%+v: got %d, %v", c, got, err)
		}
	}
}

type onWrite func()

func (f onWrite) Write(p []byte) (int, error) { f(); return len(p), nil }

func TestMembersFinishTogether(t *testing.T) {
	t.Parallel()
	m, other := fakeMember(t, memberStatus{})
	m.Stderr = onWrite(func() { other.set(memberStatus{Addr: m.Nodes[1], Done: true}) })
	if err := m.awaitRestored(t.Context(), memberStatus{}); err != nil || !other.status.Load().Done {
		t.Errorf("got %v, want to wait for the other member", err)
	}
	other.set(memberStatus{Addr: "another", Done: true})
	if m.awaitRestored(t.Context(), memberStatus{}) == nil {
		t.Error("the status of another node was accepted")
	}
}

func TestRunningServersPreventARestore(t *testing.T) {
	t.Parallel()
	for _, p := range []peer{{primary: true}, {stage: admin.StageUnjoined}, {primary: true, stage: admin.StageUnjoined}} {
		if p.obstacle(memberStatus{}) == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}
