package service

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/config"
)

// notifier reports the node's state to systemd through the notify socket (sd_notify(3)), if the
// supervised directive enables it.
type notifier struct {
	socket string // "" for none
	log    *slog.Logger
}

func newNotifier(conf *config.Config, log *slog.Logger) *notifier {
	n := &notifier{socket: systemdSocket(conf), log: log}
	switch how := conf.Supervised(); {
	case how == "systemd" && n.socket == "":
		log.Warn("supervised systemd, but the environment has no NOTIFY_SOCKET: start the node from a unit with Type=notify")
	case how == "upstart":
		log.Warn("supervised upstart is not supported; readiness will not be reported")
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

// timeoutExtension is how long systemd is asked to wait for the next notification during a startup
// or shutdown that exceeds the unit's timeout.
const timeoutExtension = time.Minute

// ready reports that the node accepts clients.
func (n *notifier) ready() { n.send("READY=1\nSTATUS=Ready to accept connections") }

// starting reports the progress of a long startup and extends the timeout.
func (n *notifier) starting(phase string, done, total uint64) {
	n.send(fmt.Sprintf("STATUS=Recovering: %s, %d of %d\n%s", phase, done, total, extendTimeout(timeoutExtension)))
}

// waitingForReplicas extends the timeout while replicas catch up before a shutdown. It does not
// send STOPPING=1, because systemd offers no way to revoke that.
func (n *notifier) waitingForReplicas(why string, timeout time.Duration) {
	more := extendTimeout(timeout + timeoutExtension)
	n.send(fmt.Sprintf("STATUS=Waiting for replicas before shutdown: %s\n%s", why, more))
}

// stopping reports why the node is shutting down and how long that may take.
func (n *notifier) stopping(why string, timeout time.Duration) {
	n.send(fmt.Sprintf("STOPPING=1\nSTATUS=Stopping: %s\n%s", why, extendTimeout(timeout+timeoutExtension)))
}

// watch pings systemd's watchdog (WatchdogSec) each time the event loops respond, so a hung node
// stops pinging. done stops the pings, and must be called before the loops exit.
func (n *notifier) watch(ping func(context.Context) error) (done func()) {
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
				if ping(ctx) == nil {
					n.send("WATCHDOG=1")
				}
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// watchdog returns systemd's watchdog interval for this process, or 0 if it is disabled.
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

func extendTimeout(d time.Duration) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", d.Microseconds())
}

// sendTimeout keeps a supervisor that has stopped reading from blocking startup and shutdown.
const sendTimeout = time.Second

func (n *notifier) send(state string) {
	if n.socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket, Net: "unixgram"})
	if err == nil {
		defer conn.Close()
		err = conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	}
	if err == nil {
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		n.log.Warn("failed to notify systemd", "socket", n.socket, "err", err)
	}
}
