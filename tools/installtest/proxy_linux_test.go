package installtest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// fakeSystemd is a script after which systemd appears to run, with all units active. Calls of
// systemctl are only recorded.
const fakeSystemd = `set -e
mkdir -p /run/systemd/system /etc/systemd/system/multi-user.target.wants
printf '#!/bin/sh\necho "$*" >> /tmp/systemctl.log\n' > /usr/bin/systemctl
chmod +x /usr/bin/systemctl`

// TestProxyService runs the proxy as its unit would, and then upgrades, removes and purges the
// package.
func TestProxyService(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "dpkg-deb")
	m := newMachine(t)
	m.put(packages(t).Deb, "/tmp/new.deb")
	m.run(fakeSystemd)
	m.run("dpkg -i /tmp/new.deb && test root:600 = $(stat -c %U:%a /etc/cairn/proxy.env)")
	t.Run("unit", func(t *testing.T) { m.verify(t, "cairn-proxy.service") })

	node := testnode.StartCluster(t, 1)[0]
	admin := &service{t: t, addr: node.Addr()}
	admin.do("ACL", "SETUSER", "proxy", "on", ">password", "+cluster|slots")
	admin.do("ACL", "SETUSER", "default", "-cluster")
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	m.run(fmt.Sprintf(`sed -i -E 's/:6379"/:%d"/; s/:6380"/:%d"/; s/^#(CAIRN_USER|CAIRN_PASSWORD)/\1/' /etc/cairn/proxy.env`, node.Port, port))
	unit := m.run("cat /usr/lib/systemd/system/cairn-proxy.service")
	// The shell reads this file and splits these variables as systemd does.
	line := fmt.Sprintf("set -a; . %s; exec %s", directive(t, unit, "EnvironmentFile"), commandLine(t, unit))
	s := m.spawn(port, line)
	poll.Succeeds(t, time.Minute, s.ready)
	s.do("MSET", "a", "1", "b", "2")

	if out := m.run("dpkg -i /tmp/new.deb"); !strings.Contains(out, "systemctl restart cairn-proxy") {
		t.Errorf("the upgrade does not print the next step:\n%s", out)
	}
	if got := s.do("GET", "b"); got != "2" {
		t.Errorf("after the upgrade the proxy returns %q", got)
	}
	m.run("! grep -E '(enable|disable|start|stop) .*cairn' /tmp/systemctl.log")
	s.stop()

	node.Kill()
	for flags, wantRestart := range map[string]bool{"": true, "--max-clients=0": false} {
		cmd := m.command("sh", "-c", line+" "+flags)
		out, err := cmd.CombinedOutput()
		restart := strconv.Itoa(cmd.ProcessState.ExitCode()) != directive(t, unit, "RestartPreventExitStatus")
		if err == nil || restart != wantRestart {
			t.Errorf("without a node, and with the flags %q: %v\n%s", flags, err, out)
		}
	}

	const link = "/etc/systemd/system/multi-user.target.wants/cairn-proxy.service"
	m.run("ln -s /usr/lib/systemd/system/cairn-proxy.service " + link)
	m.run("dpkg -r cairn && grep '^disable --now cairn-proxy.service' /tmp/systemctl.log && grep ^CAIRN_USER /etc/cairn/proxy.env")
	m.run("dpkg -P cairn && ! test -e /etc/cairn && ! test -L " + link)
}
