package lifecycle

import (
	"strings"
	"testing"
)

// TestShellRestart checks that the node's address and ID are passed to the command as data and
// never interpreted by the shell, however the placeholders are quoted.
func TestShellRestart(t *testing.T) {
	t.Parallel()
	const command = `host=x; printf '%s|' {addr} "a {host}" 'b {port} c' \"{id} "$1" "$CAIRN_NODE_PORT" ${host} {other}`
	var out strings.Builder
	restart := ShellRestart(command, &out)
	if err := restart(t.Context(), "[::1]:7000", "abc"); err != nil {
		t.Fatal(err)
	}
	if want := `[::1]:7000|a ::1|b 7000 c|"abc|[::1]:7000|7000|x|{other}|`; out.String() != want {
		t.Errorf("got %s, want %s", out.String(), want)
	}
	for _, addr := range []string{"$(echo x):7000", "-v:7000", "a b:7000", "host:1;2"} {
		out.Reset()
		if err := restart(t.Context(), addr, "abc"); err == nil || out.Len() > 0 {
			t.Errorf("%s: the command ran: %v, %s", addr, err, out.String())
		}
	}
	if err := ShellRestart("exit 3", &out)(t.Context(), "a:1", "abc"); err == nil {
		t.Error("a failed command counts as success")
	}
}
