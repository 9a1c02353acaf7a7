package logging

import (
	"log/slog"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestSyslog uses a syslog daemon that starts after the node, and later stops reading.
func TestSyslog(t *testing.T) {
	t.Parallel()
	path := testnode.SocketPath(t)
	w, err := newSyslogWriter(path, "shop", "local3")
	defer w.close()
	if err == nil {
		t.Error("no error for a missing socket")
	}
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	_ = socket.SetReadDeadline(time.Now().Add(time.Minute))
	log := slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: formatAttr}))
	for level, priority := range map[slog.Level]string{
		slog.LevelDebug: "159", slog.LevelInfo: "158", notice.Level: "157", slog.LevelWarn: "156", slog.LevelError: "155",
	} {
		log.Log(t.Context(), level, "event", "key", "a\n level=error")
		message := make([]byte, 1024)
		n, err := socket.Read(message)
		want := regexp.MustCompile(`^<` + priority + `>.* shop\[\d+\]: msg=event key="a\\n level=error"\n$`)
		if !want.Match(message[:n]) {
			t.Errorf("%v: got %q, %v", level, message[:n], err)
		}
	}
	for range 4 * syslogBacklog {
		log.Info("must not block")
	}
}
