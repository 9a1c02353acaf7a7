package server

import (
	"os"
	"os/user"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestAvailabilityZone(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	if hello := do(t, c, "HELLO 2"); strings.Contains(hello, "zone") {
		t.Error(hello)
	}
	expect(t, c, "CONFIG SET availability-zone eu-1a", "+OK")
	if hello := do(t, c, "HELLO 2"); !strings.HasSuffix(hello, `$"availability_zone" $"eu-1a"]`) {
		t.Error(hello)
	}
}

func TestHostLabel(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	longest := strings.Repeat("h", 253)
	expect(t, c, "CONFIG SET cluster-host-label "+longest, "+OK")
	for _, bad := range []string{longest + "h", "a b", "a,b", "a\r\nb"} {
		if _, err := c.Must("CONFIG", "SET", "cluster-host-label", bad); err == nil || !strings.Contains(err.Error(), "at most 253 printable") {
			t.Errorf("%q: got error %v", bad, err)
		}
	}
	if info, err := c.Must("INFO", "server"); !strings.Contains(info.Text, "\r\nhost_label:"+longest+"\r\n") {
		t.Errorf("got %q and error %v", info.Text, err)
	}
}

func TestClientsCannotForgeInfoFields(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	if _, err := c.Must("CONFIG", "SET", "availability-zone", "a\r\nrole:slave"); err != nil {
		t.Fatal(err)
	}
	expect(t, c, "EVAL return{err='A:count=9'} 0", "-A:count=9")
	info, err := c.Must("INFO")
	for _, line := range []string{"availability_zone:a  role:slave", "errorstat_A_count=9:count=1"} {
		if !strings.Contains(info.Text, "\r\n"+line+"\r\n") {
			t.Errorf("INFO lacks %q (%v)", line, err)
		}
	}
}

func TestSlowlogEntryLimits(t *testing.T) {
	t.Parallel()
	c := start(t, setup{args: []string{"--slowlog-log-slower-than", "0", "--slowlog-entry-max-argc", "3", "--slowlog-entry-max-string-len", "4"}}).dial()
	expect(t, c, "MSET abcdef 1 b 2", "+OK")
	if log := do(t, c, "SLOWLOG GET 1"); !strings.Contains(log, `*[$"MSET" $"abcd... (2 more bytes)" $"... (3 more arguments)"]`) {
		t.Error(log)
	}
}

func TestUnixSocketGroup(t *testing.T) {
	t.Parallel()
	own, err := user.LookupGroupId(strconv.Itoa(os.Getgid()))
	if err != nil {
		testnode.Missing(t, "%v", err)
	}
	path := testnode.SocketPath(t)
	if _, err := listenUnix(path, 0o660, "no-such-group"); err == nil || !strings.HasPrefix(err.Error(), "unixsocketgroup: ") {
		t.Errorf("with an unknown group: %v", err)
	}
	l, err := listenUnix(path, 0o660, own.Name)
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
