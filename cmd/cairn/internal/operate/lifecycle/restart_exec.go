package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// plainWord matches the hosts, ports and IDs that are safe to pass on. Nodes supply them, and a
// command such as ssh hands its arguments to another shell, or reads a leading hyphen as an option.
var plainWord = regexp.MustCompile(`^[A-Za-z0-9_:][A-Za-z0-9_:.%-]*$`)

// ShellRestart returns a Restart.Exec that runs command with sh. The node is passed only as data:
// in CAIRN_NODE_ADDR, CAIRN_NODE_HOST, CAIRN_NODE_PORT and CAIRN_NODE_ID, and its address in $1.
// The placeholders {addr}, {host}, {port} and {id} become quoted references to those variables.
func ShellRestart(command string, output io.Writer) func(ctx context.Context, addr, id string) error {
	script := referenceVariables(command)
	return func(ctx context.Context, addr, id string) error {
		host, port, err := net.SplitHostPort(addr)
		if id == addr { // a standalone node
			id = ""
		}
		if err != nil || !plainWord.MatchString(host) || !plainWord.MatchString(port) || id != "" && !plainWord.MatchString(id) {
			return fmt.Errorf("%q is not a plain host:port with a plain node ID", addr)
		}
		cmd := exec.CommandContext(ctx, "sh", "-c", script, "sh", addr)
		cmd.Env = append(os.Environ(), "CAIRN_NODE_ADDR="+addr, "CAIRN_NODE_HOST="+host, "CAIRN_NODE_PORT="+port, "CAIRN_NODE_ID="+id)
		cmd.Stdout, cmd.Stderr = output, output
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = time.Second // a node that the command starts in the background inherits the output
		if err := cmd.Run(); !errors.Is(err, exec.ErrWaitDelay) {
			return err
		}
		return nil
	}
}

var placeholder = regexp.MustCompile(`^\{(addr|host|port|id)\}`)

// referenceVariables replaces each placeholder in the way that its surrounding quotes require.
func referenceVariables(command string) string {
	var b strings.Builder
	var quote byte
	for i := 0; i < len(command); i++ {
		c := command[i]
		shellVariable := i > 0 && command[i-1] == '$'
		if m := placeholder.FindStringSubmatch(command[i:]); m != nil && !shellVariable {
			around := map[byte][2]string{0: {`"`, `"`}, '\'': {`'"`, `"'`}}[quote]
			b.WriteString(around[0] + "${CAIRN_NODE_" + strings.ToUpper(m[1]) + "}" + around[1])
			i += len(m[0]) - 1
			continue
		}
		b.WriteByte(c)
		switch {
		case c == '\\' && quote != '\'' && i+1 < len(command):
			i++
			b.WriteByte(command[i])
		case c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		}
	}
	return b.String()
}
