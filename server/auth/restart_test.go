package auth

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// restartable is a cluster node without connections. Its requirepass starts as a.
type restartable struct {
	*Store
	t                       *testing.T
	file, aclFile, password string
	args                    []string
}

// newRestartable configures a node. setup names the source of requirepass, and may add "aclfile".
func newRestartable(t *testing.T, setup string) *restartable {
	dir := t.TempDir()
	n := &restartable{
		t: t, file: filepath.Join(dir, "cairn.conf"), args: []string{"--dir", dir, "--cluster-enabled", "yes"},
		aclFile: writeFile(t, filepath.Join(dir, "users.acl"), ""), password: writeFile(t, filepath.Join(dir, "password"), "a"),
	}
	source, withACLFile := strings.CutSuffix(setup, " aclfile")
	var text string
	if withACLFile {
		text = "aclfile " + n.aclFile + "\n"
	}
	writeFile(t, n.file, text+map[string]string{
		"conf": "requirepass a\n", "file": "requirepass-file " + n.password + "\n",
		"include": "include " + writeFile(t, filepath.Join(dir, "included"), "requirepass a\n") + "\n",
	}[source])
	if source == "argument" {
		n.args = append(n.args, "--requirepass", "a")
	}
	return n
}

func (n *restartable) start() error {
	conf, _, err := config.LoadNode(n.file, nil, n.args)
	if err != nil {
		return err
	}
	users, err := LoadUsers(vfs.Default, conf, noCommands{})
	if err == nil {
		n.Store = NewStore(Options{
			Users: users, Config: conf, FS: vfs.Default, OnChange: func([]acl.Change, uint64) {}, Logger: slog.New(slog.DiscardHandler),
		})
	}
	return err
}

func (n *restartable) do(step string) (err error) {
	action, arg, _ := strings.Cut(step, ":")
	switch rules := strings.Split(arg, ","); action {
	case "start":
		err = n.start()
	case "default":
		_, err = n.o.Users.Set(acl.Default, rules)
	case "ann":
		_, err = n.o.Users.Set("ann", nil)
	case "shared":
		_, err = n.saveDraft(0, func() ([]*acl.Shared, error) {
			draft, err := n.o.Users.DraftSet(acl.Default, rules)
			return []*acl.Shared{draft}, err
		})
	case "reset":
		err = n.Unshare()
	case "set":
		err = n.o.Config.Set([][2]string{{"requirepass", arg}})
	case "rotate":
		writeFile(n.t, n.password, arg)
		_, err = n.o.Config.ReloadSecrets()
	case "rewrite":
		err = n.RewriteConfig()
	case "save":
		err = n.SaveACLFile()
	case "load":
		writeFile(n.t, n.aclFile, "user default on "+arg+"\n")
		_, err = n.LoadACLFile()
	case "reload":
		_, err = n.LoadACLFile()
	case "edit":
		text, _ := os.ReadFile(n.file)
		writeFile(n.t, n.file, string(text)+"requirepass "+arg+"\n")
	default:
		n.t.Fatalf("unknown step %s", step)
	}
	return err
}

// TestRestartAfterPasswordChange runs steps, of which those with ! must fail, and then checks which
// passwords the default user accepts.
func TestRestartAfterPasswordChange(t *testing.T) {
	t.Parallel()
	const toB = "default:resetpass,>b "
	for _, c := range []struct{ setup, steps, accepted string }{
		{"conf", toB + "rewrite start rewrite start", "b"},
		{"conf", toB + "rewrite rewrite edit:a !start", "b"},
		{"conf", "default:>b rewrite start", "ab"},
		{"conf", "default:nopass rewrite start", "abc"},
		{"conf", "ann set:b rewrite start", "b"},
		{"conf", "ann rewrite edit:b start", "b"},
		{"conf", "shared:>b shared:resetpass,>b start rewrite reset start", "b"},
		{"conf", "shared:resetpass,>b default:resetpass,>c rewrite start", "c"},
		{"argument", toB + "rewrite start rewrite start", "b"},
		{"argument", "shared:resetpass,>b rewrite reset start", "b"},
		{"argument", "default:nopass !rewrite start", "a"},
		{"include", toB + "rewrite start", "b"},
		{"include", toB + "rewrite edit:c !start", "b"},
		{"file", "ann rewrite rotate:b start", "b"},
		{"file", toB + "rewrite start rotate:c !start default:>c rewrite start", "bc"},
		{"file", "shared:+@all rotate:b start", "a"},
		{"conf aclfile", toB + "save reload start save start", "b"},
		{"conf aclfile", toB + "save rewrite start save edit:a !start", "b"},
		{"conf aclfile", toB + "rewrite start", "a"},
		{"conf aclfile", "edit:c save !start", "a"},
		{"conf aclfile", "set:b save start", "b"},
		{"conf aclfile", "save set:b !rewrite save rewrite start", "b"},
		{"conf aclfile", "!load:>b edit:b reload start", "b"},
		{"conf aclfile", "default:nopass !save set: rewrite save start", "abc"},
		{"argument aclfile", toB + "save rewrite start", "b"},
		{"file aclfile", "rotate:b default:resetpass,>c save start", "c"},
	} {
		t.Run(c.setup+" "+c.steps, func(t *testing.T) {
			t.Parallel()
			n := newRestartable(t, c.setup)
			for step := range strings.FieldsSeq("start " + c.steps) {
				action, fails := strings.CutPrefix(step, "!")
				if err := n.do(action); (err != nil) != fails || fails && !strings.Contains(err.Error(), "requirepass") {
					t.Fatalf("%s: error %v", step, err)
				}
			}
			for _, p := range "abc" {
				if got := n.o.Users.Authenticate(acl.Default, []byte{byte(p)}) != nil; got != strings.ContainsRune(c.accepted, p) {
					t.Errorf("%c is accepted: %t", p, got)
				}
			}
		})
	}
}
