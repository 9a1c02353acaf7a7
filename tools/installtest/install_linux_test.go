package installtest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// dist holds the packages, which are built on first use.
var dist struct {
	sync.Once
	Packages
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

// packages returns packages of the binary that the tests have already built.
func packages(t *testing.T) Packages {
	t.Helper()
	program := testnode.Binary(t)
	dist.Do(func() { dist.err = makeDist(program) })
	if dist.err != nil {
		t.Fatal(dist.err)
	}
	return dist.Packages
}

func makeDist(program string) (err error) {
	if dist.dir, err = os.MkdirTemp("", "cairn-dist"); err == nil {
		dist.Packages, err = MakePackages(dist.dir, program)
	}
	return err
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
	m.put(packages(t).Deb, "/tmp/new.deb")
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

	m.run("useradd --groups cairn log-reader") // the group then survives the purge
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
	image, err := UnpackImage(packages(t).Image, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	args := append(append([]string{}, image.Entrypoint[1:]...), image.Cmd...)
	cmd := exec.Command(image.Entrypoint[0], append(args, "--port", fmt.Sprint(port), "--bind", "127.0.0.1")...)
	testnode.DieWithParent(cmd)
	if image.UID == 0 {
		t.Fatal("the image runs as root")
	}
	cmd.SysProcAttr.Chroot, cmd.SysProcAttr.Credential = image.Root, &syscall.Credential{Uid: image.UID, Gid: image.GID}
	cmd.Dir, cmd.Env = image.WorkingDir, append(image.Env, "TZ=Asia/Tokyo")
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
