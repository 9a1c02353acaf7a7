//go:build deployment && linux

package machine

import "testing"

const (
	nodeAddr  = "127.0.0.1:6379"
	proxyAddr = "127.0.0.1:6380"
	// lateIP is reserved for documentation. A test assigns it inside a host's own network.
	lateIP = "192.0.2.1"
	// beyondStartLimit exceeds the five starts after which systemd gives up by default.
	beyondStartLimit = 7
)

func TestSystemdRunsNode(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	node := h.client(nodeAddr)
	h.run("! systemctl is-active cairn && systemctl enable --now cairn")
	node.do(t, "CONFIG", "REWRITE") // the node is ready, and may write to /etc/cairn
	pid := h.property("cairn", "MainPID")
	wantContains(t, h.run("cat /proc/"+pid+"/status"), "Uid:\t"+h.run("id -u cairn")+"\t", "Seccomp:\t2")
	h.run("findmnt --task " + pid + " --options ro /etc")
	w := startWriter(t, node)

	h.run("rm /var/log/cairn/cairn.log && systemctl reload cairn")
	h.await("test -e /var/log/cairn/cairn.log")
	h.run("dpkg -i /cairn.deb")
	if h.property("cairn", "MainPID") != pid {
		t.Error("a reload or an upgrade restarted the node")
	}

	h.run("systemctl kill --kill-who=main --signal=KILL cairn")
	w.awaitProgress(t)

	h.run("systemctl stop cairn")
	h.awaitCleanExit("cairn")
	h.run("systemctl start cairn")
	w.awaitProgress(t)

	_, _ = node.try("SHUTDOWN") // it has no reply
	h.awaitCleanExit("cairn")
	h.run("systemctl start cairn")
	w.awaitProgress(t)

	h.run("dpkg --purge cairn && dpkg -i /cairn.deb && systemctl start cairn")
	w.verify(t, node)
}

func TestSystemdRestartsHungNode(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.run("sed -i 's/^WatchdogSec=.*/WatchdogSec=10/' /usr/lib/systemd/system/cairn.service")
	h.run("systemctl daemon-reload && systemctl start cairn")
	node := h.client(nodeAddr)
	w := startWriter(t, node)
	const lastPing = "systemctl show --value -p WatchdogTimestampMonotonic cairn"
	h.await("test $(" + lastPing + ") -gt " + h.run(lastPing))
	if got := h.property("cairn", "NRestarts"); got != "0" {
		t.Errorf("a healthy node was restarted %s times", got)
	}
	h.run("systemctl kill --kill-who=main --signal=STOP cairn")
	w.awaitProgress(t)
	w.verify(t, node)
}

// TestSystemdWaitsForLateResources boots without a file and an address that the node needs. These
// failures have different exit codes.
func TestSystemdWaitsForLateResources(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.configure("bind "+lateIP, "include /run/late.conf")
	h.run("systemctl enable cairn && systemctl start multi-user.target")
	h.awaitRestarts("cairn", beyondStartLimit)
	h.run("echo protected-mode no > /run/late.conf && chmod 644 /run/late.conf")
	h.awaitRestarts("cairn", beyondStartLimit)
	wantContains(t, h.run("journalctl -u cairn"), "/run/late.conf", lateIP)
	h.run("ip address add " + lateIP + " dev lo")
	h.client(lateIP + ":6379").awaitReady(t)
}

func TestSystemdRunsProxy(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	node, proxy := h.client(nodeAddr), h.client(proxyAddr)
	h.run("systemctl enable --now cairn-proxy")
	h.awaitRestarts("cairn-proxy", beyondStartLimit)
	h.configure("cluster-enabled yes")
	h.run("systemctl start cairn")
	node.do(t, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	w := startWriter(t, proxy)

	for _, unit := range []string{"cairn-proxy", "cairn"} {
		h.run("systemctl kill --kill-who=main --signal=KILL " + unit)
		w.awaitProgress(t)
	}
	h.run("systemctl stop cairn-proxy")
	h.awaitCleanExit("cairn-proxy")

	startWith := func(flags string) {
		h.run(`echo 'CAIRN_PROXY_FLAGS="` + flags + `"' >> /etc/cairn/proxy.env && systemctl start --no-block cairn-proxy`)
	}
	startWith("--tls-cert-file /run/missing --tls-key-file /run/missing")
	h.await("systemctl is-failed cairn-proxy")
	// The manual recommends this override for certificates that appear late.
	h.run(`printf '[Service]\nRestartPreventExitStatus=\n' > /tmp/override.conf`)
	h.run("install -D -m 644 -t /etc/systemd/system/cairn-proxy.service.d /tmp/override.conf")
	h.run("systemctl daemon-reload && systemctl start --no-block cairn-proxy")
	h.awaitRestarts("cairn-proxy", 2)

	startWith("--protected-mode no --listen " + lateIP + ":6380")
	h.awaitRestarts("cairn-proxy", 2)
	h.run("ip address add " + lateIP + " dev lo")
	w.verify(t, h.client(lateIP+":6380"))

	h.run("dpkg --remove cairn")
	h.awaitCleanExit("cairn-proxy")
	h.awaitCleanExit("cairn")
}
