package admin

import (
	"fmt"
	"strings"
	"testing"
)

func TestHost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ announced, label, want string }{
		{"10.0.0.1", "worker-1", "worker-1"},
		{"10.0.0.1", "", "10.0.0.1"},
		{"fd00::1", "", "fd00::1"},
		{"", "", "db.example"},
	} {
		state := parseNodeStates(t, "@ db.example:7000\na "+c.announced+":7000@17000 myself,master - 0 0 1 connected\nhost_label:"+c.label)[0]
		if got := state.Host(); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestManyHostsAreSummarized(t *testing.T) {
	t.Parallel()
	var hosts []domainReport
	for i := range 12 {
		hosts = append(hosts, domainReport{Name: fmt.Sprint("worker-", i), Nodes: 2, Survives: i != 7})
	}
	var b strings.Builder
	writeDomains(&b, "Hosts", hosts)
	want := "Hosts     11 of 12: the cluster survives the loss of any one\n" +
		"          worker-7 (2 nodes, 0 voters): the cluster does not survive its loss\n"
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", &b, want)
	}
}
