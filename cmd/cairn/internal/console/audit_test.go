package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestConsoleEditsAreAudited(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "audit.json")
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t, "--audit-file", file).Addr())
	v.run("SET old value")
	mustPost[foundKey](v, "rename", renameRequest{Key: []byte("old"), Type: "string", To: "new"})
	mustPost[struct{}](v, "edit", editRequest{Key: []byte("new"), Type: "string", Op: "delete"})
	for _, want := range []string{`"console|rename","args":["old","new"],"result":"ok"`, `"console|delete","args":["new"],"result":"ok"`} {
		poll.Until(t, "the audit log has "+want, func() bool {
			text, _ := os.ReadFile(file)
			return strings.Contains(string(text), want)
		})
	}
}
