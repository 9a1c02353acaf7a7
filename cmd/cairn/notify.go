package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/config"
)

// notifier tells systemd the node's state through its notify socket (sd_notify(3)), if supervised
// asks for that.
type notifier struct {
	socket string // "" for none
	logs   *logs
}

func newNotifier(conf *config.Config, logs *logs) *notifier {
	n := &notifier{socket: systemdSocket(conf), logs: logs}
	switch how := conf.Supervised(); {
	case how == "systemd" && n.socket == "":
		logs.Warn("supervised systemd, but the environment has no NOTIFY_SOCKET: start the node by a unit with Type=notify")
	case how == "upstart":
		logs.Warn("supervised upstart is not served: nobody is told when the node is ready")
	}
	return n
}

// systemdSocket returns the notify socket if systemd supervises the node, or "".
func systemdSocket(conf *config.Config) string {
	if how := conf.Supervised(); how == "systemd" || how == "auto" {
		return os.Getenv("NOTIFY_SOCKET")
	}
	return ""
}

// stillGoing is how long systemd waits for the next word of a start or a stop that has taken longer
// than its unit allows.
const stillGoing = time.Minute

// ready tells that clients are served.
func (n *notifier) ready() { n.tell("READY=1\nSTATUS=Ready to accept connections") }

// starting tells how far a long start is, and asks for more time.
func (n *notifier) starting(what string, done, total uint64) {
	n.tell(fmt.Sprintf("STATUS=Recovering: %s, %d of %d\n%s", what, done, total, moreTime(stillGoing)))
}

// leaving asks for the time that replicas may take before the node stops. It is not stopping yet:
// systemd knows no way back from that.
func (n *notifier) leaving(why string, timeout time.Duration) {
	more := moreTime(timeout + stillGoing)
	n.tell(fmt.Sprintf("STATUS=Waiting for replicas before the stop: %s\n%s", why, more))
}

// stopping tells why the node stops, and how long that may take.
func (n *notifier) stopping(why string, timeout time.Duration) {
	n.tell(fmt.Sprintf("STOPPING=1\nSTATUS=Stopping: %s\n%s", why, moreTime(timeout+stillGoing)))
}

// watch tells systemd's watchdog (WatchdogSec) that the node lives, each time that its event loops
// have answered: a node that hangs is silent. done ends that, and has to be called before the loops
// end.
func (n *notifier) watch(answers func(context.Context) error) (done func()) {
	every := watchdog() / 2
	if n.socket == "" || every == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-tick.C:
				if answers(ctx) == nil {
					n.tell("WATCHDOG=1")
				}
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// watchdog is how often systemd wants to hear of this process, 0 for never.
func watchdog() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	microseconds, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if err != nil || microseconds < 0 {
		return 0
	}
	return time.Duration(microseconds) * time.Microsecond
}

func moreTime(d time.Duration) string { return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", d.Microseconds()) }

func (n *notifier) tell(state string) {
	if n.socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket, Net: "unixgram"})
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		n.logs.Warn("systemd's notify socket can't be reached", "socket", n.socket, "error", err)
	}
}
