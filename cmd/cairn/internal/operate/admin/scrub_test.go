package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// scrubbedReplica returns a node with the given INFO lines and name=value fields of its scrub.
func scrubbedReplica(t *testing.T, info, status string) NodeState {
	t.Helper()
	n := parseNodeStates(t, "@ h:2\nb h:2@12 myself,slave a 0 0 1 connected\nrun_id:1\nscrub_state:idle\nmaster_link_status:up\n"+info)[0]
	for field := range strings.FieldsSeq(status + " state=idle last-completed-ms=2") {
		name, value, _ := strings.Cut(field, "=")
		n.scrub.Elems = append(n.scrub.Elems, wire.Value{Text: name}, wire.Value{Text: value, Elems: []wire.Value{{Text: value}}})
	}
	return n
}

func TestScrubOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ info, status, result, text string }{
		{"", "total-bytes=2048", ScrubIntact, "2.0 KiB verified"},
		{"", "state=files", ScrubIncomplete, "still running"},
		{"", "last-completed-ms=1", ScrubIncomplete, "stopped"},
		{"", "last-error=EMFILE", ScrubIncomplete, "EMFILE"},
		{"", "uncompared-slots=3", ScrubIncomplete, "3 slots were not compared"},
		{"engine_writes_refused:engine: closed", "state=files", ScrubIncomplete, "its store is closed"},
		{"run_id:2", "", ScrubIncomplete, "restarted"},
		{"! connection refused", "", ScrubIncomplete, "stopped responding"},
		{"master_link_status:down", "", ScrubIncomplete, "disconnected"},
		{"engine_disk_stall_seconds:20.1", "state=files", ScrubIncomplete, "has not responded for 20 s"},
		{"", "found-files=store/7.sst", ScrubDamaged, "already repaired"},
		{"run_id:2", "corrupt-files=store/7.sst", ScrubDamaged, "store/7.sst"},
		{"", "different-slots=7-9", ScrubDamaged, "differ in slots 7-9"},
	} {
		// The findings of an earlier pass do not count.
		first := scrubbedReplica(t, "", "last-completed-ms=1 found-files=store/1.sst different-slots=1")
		p, next := &scrubPass{first: first, last: first, running: true}, scrubbedReplica(t, c.info, c.status)
		p.observe(&next, p.seen.Add(time.Minute), time.Second)
		if n := p.outcome(); n.Result != c.result || !strings.Contains(strings.Join(n.findings(), "\n"), c.text) {
			t.Errorf("%q, %q: got %s %q, want %s and %q", c.info, c.status, n.Result, n.findings(), c.result, c.text)
		}
	}
}

func TestRestoreRemedy(t *testing.T) {
	t.Parallel()
	n := NodeState{Addr: "h:1", access: wire.Access{User: "ada", Password: "secret"}}
	for _, text := range []string{"backup-url", "s3://b/p?region=r&endpoint=e", "backup-recipients", "age1x", "dir", "/my data"} {
		n.backupConfig.Elems = append(n.backupConfig.Elems, wire.Value{Text: text})
	}
	for standalone, flags := range map[bool]string{false: "--into h:1 --slots 1-5,9 --replace --flush --user ada", true: "'/my data-restored'"} {
		n.standalone = standalone
		want := "cairn restore 's3://b/p?region=r&endpoint=e' " + flags + " --identity KEY-FILE"
		if got := n.restoreRemedy("1-5 9").Command; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
