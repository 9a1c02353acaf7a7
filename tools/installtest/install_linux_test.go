package installtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// dist is the directory of the packages, which are built on first use.
var dist struct {
	sync.Once
	dir string
	err error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if dist.dir != "" {
		os.RemoveAll(dist.dir)
	}
	os.Exit(code)
}

func packages(t *testing.T) string {
	t.Helper()
	dist.Do(func() { dist.err = makePackages() })
	if dist.err != nil {
		t.Fatal(dist.err)
	}
	return dist.dir
}

// makePackages packages the binary that the tests have already built.
func makePackages() error {
	root, err1 := testnode.ModuleRoot()
	program, err2 := testnode.Build()
	var err3 error
	dist.dir, err3 = os.MkdirTemp("", "cairn-dist")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	cmd := exec.Command("go", "run", ".", "-out", dist.dir, "-version", "v1.1.0", "-platforms", "linux/"+runtime.GOARCH, "-program", program, "-only", "deb,image")
	cmd.Dir, cmd.Env = filepath.Join(root, "tools", "packages"), append(os.Environ(), "SOURCE_DATE_EPOCH=1700000000")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, text)
	}
	return nil
}

// repackageAsOlder is a script that repackages new.deb with an earlier version number. The user
// cairn exists while it runs, so that the files are owned by name.
const repackageAsOlder = `set -e
cd /tmp
dpkg-deb -e new.deb control
control/preinst install
dpkg-deb -R new.deb old
sed -i 's/^Version: .*/Version: 1.0.0/' old/DEBIAN/control
dpkg-deb -Znone -b old old.deb
userdel cairn
rm -r control old`

// TestDebianPackage installs the package with dpkg, runs the last release's binary as the systemd
// unit would, upgrades it and removes it. The configuration must survive until the purge, and the
// data must survive even the purge.
func TestDebianPackage(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "dpkg-deb")
	m := newMachine(t)
	m.put(filepath.Join(packages(t), "cairn_1.1.0_"+runtime.GOARCH+".deb"), "/tmp/new.deb")
	m.run(repackageAsOlder)

	if out := m.run("dpkg -i /tmp/old.deb"); !strings.Contains(out, "systemctl enable --now cairn") {
		t.Errorf("the installation does not print the next step:\n%s", out)
	}
	m.put(testnode.ReleasedBinary(t), "/usr/bin/cairn")
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	m.run(fmt.Sprintf("echo port %d >> /etc/cairn/cairn.conf", port))
	t.Run("unit", func(t *testing.T) { m.verify(t, "cairn.service") })
	s := m.launch(port)
	poll.Succeeds(t, time.Minute, s.ready)
	s.do("SET", "user:1", "Ada")
	s.do("CONFIG", "SET", "timeout", "77")
	s.do("CONFIG", "REWRITE")

	if out := m.run("dpkg -i /tmp/new.deb"); !strings.Contains(out, "systemctl restart cairn") {
		t.Errorf("the upgrade does not print the next step:\n%s", out)
	}
	if got := s.do("GET", "user:1"); got != "Ada" {
		t.Errorf("during the upgrade the node answers %q", got)
	}
	s.stop()
	s = m.start(port)
	if got, timeout := s.do("GET", "user:1"), m.run("grep ^timeout /etc/cairn/cairn.conf"); got != "Ada" || timeout != "timeout 77" {
		t.Errorf("after the upgrade the key is %q, and the configuration has %q", got, timeout)
	}
	m.run("mv /var/log/cairn/cairn.log /var/log/cairn/cairn.log.1")
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the log is opened again", func() bool {
		_, err := m.try("test -e /var/log/cairn/cairn.log")
		return err == nil
	})
	m.run("man -l /usr/share/man/man1/cairn.1.gz /usr/share/man/man5/cairn.conf.5.gz >/dev/null")
	s.stop()

	m.run("dpkg -r cairn && test -e /etc/cairn/cairn.conf && test -e /var/lib/cairn/CAIRN && ! test -e /usr/bin/cairn")
	if out := m.run("dpkg -P cairn"); !strings.Contains(out, "the data in /var/lib/cairn was kept") {
		t.Errorf("the purge does not mention the remaining data:\n%s", out)
	}
	m.run("test -e /var/lib/cairn/CAIRN && ! test -e /etc/cairn && ! test -e /var/log/cairn && ! getent passwd cairn && test root = $(stat -c %U /var/lib/cairn/CAIRN)")
	m.run("dpkg -i /tmp/new.deb && test cairn = $(stat -c %U /var/lib/cairn/CAIRN)")
}

// TestImage unpacks the image and runs it as a container engine would: in a chroot, as the image's
// user.
func TestImage(t *testing.T) {
	testnode.Parallel(t)
	if os.Getuid() != 0 {
		testnode.Missing(t, "running the image in a chroot requires root")
	}
	image := unpackImage(t, filepath.Join(packages(t), "cairn_1.1.0_image.tar"))
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	conf := image.config.Config
	args := append(append([]string{}, conf.Entrypoint[1:]...), conf.Cmd...)
	cmd := exec.Command(conf.Entrypoint[0], append(args, "--port", fmt.Sprint(port), "--bind", "127.0.0.1")...)
	testnode.DieWithParent(cmd)
	var uid, gid uint32
	if _, err := fmt.Sscanf(conf.User, "%d:%d", &uid, &gid); err != nil || uid == 0 {
		t.Fatalf("the image's user is %q: %v", conf.User, err)
	}
	cmd.SysProcAttr.Chroot, cmd.SysProcAttr.Credential = image.root, &syscall.Credential{Uid: uid, Gid: gid}
	cmd.Dir, cmd.Env = conf.WorkingDir, append(conf.Env, "TZ=Asia/Tokyo")
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s := &service{t: t, cmd: cmd, addr: fmt.Sprintf("127.0.0.1:%d", port)}
	poll.Succeeds(t, time.Minute, s.ready)
	s.do("SET", "user:1", "Ada")
	s.stop()
	if !strings.Contains(log.String(), "+09:00") {
		t.Errorf("the image lacks time zones:\n%s", log.String())
	}
}
