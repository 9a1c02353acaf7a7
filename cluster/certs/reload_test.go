package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func contents(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return b
}

// secret is a directory laid out like a Kubernetes secret volume.
type secret struct {
	Files
	dir string
}

func newSecret(t *testing.T, ca *testnode.Authority, name string) *secret {
	t.Helper()
	dir := t.TempDir()
	s := &secret{Files{Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key"), CACert: filepath.Join(dir, "ca.crt")}, dir}
	for _, path := range s.names() {
		must(t, os.Symlink(filepath.Join("..data", filepath.Base(path)), path))
	}
	s.swap(t, ca, name)
	return s
}

// swap replaces all files atomically, and keeps their modification times.
func (s *secret) swap(t *testing.T, ca *testnode.Authority, name string) {
	t.Helper()
	cert, key := ca.Issue(t, name)
	version := t.TempDir()
	for to, from := range map[string]string{"tls.crt": cert, "tls.key": key, "ca.crt": ca.File} {
		path := filepath.Join(version, to)
		must(t, os.WriteFile(path, contents(t, from), 0o600), os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)))
	}
	link := filepath.Join(s.dir, "..data_tmp")
	must(t, os.Symlink(version, link), os.Rename(link, filepath.Join(s.dir, "..data")))
}

func TestReloader(t *testing.T) {
	t.Parallel()
	ca := testnode.NewAuthority(t)
	s := newSecret(t, ca, "first")
	loads := 0
	r := &Reloader[[]Expiry]{Load: func(f Files) ([]Expiry, error) { loads++; return f.Expiries() }}
	expect := func(step, want string, failing bool) {
		t.Helper()
		r.checked = time.Time{}
		got, err := r.Get(s.Files)
		must(t, err)
		if name := got[0].Certificate.Subject.CommonName; name != want || (r.Err() != nil) != failing {
			t.Errorf("%s: certificate %q, error %v", step, name, r.Err())
		}
	}
	write := func(path string, b []byte) { t.Helper(); must(t, os.WriteFile(path, b, 0o600)) }
	expect("start", "first", false)
	if expect("no change", "first", false); loads != 1 {
		t.Errorf("unchanged files were loaded %d times", loads)
	}
	s.swap(t, ca, "swapped")
	expect("symbolic links swapped", "swapped", false)

	cert, key := ca.Issue(t, "renewed")
	chain := slices.Concat(contents(t, cert), contents(t, ca.File))
	write(s.Cert, nil)
	expect("certificate truncated", "swapped", true)
	write(s.Cert, chain)
	expect("key not yet written", "swapped", true)
	must(t, os.Remove(s.Key))
	expect("key missing", "swapped", true)
	write(s.Key, contents(t, key))
	write(s.Cert, chain[:len(chain)-40])
	expect("chain half written", "swapped", true)
	write(s.Cert, chain)
	expect("complete", "renewed", false)

	s.CADir = t.TempDir()
	entry := filepath.Join(s.CADir, "other.pem")
	write(entry, contents(t, ca.File))
	expect("CA directory set", "renewed", false)
	before, other := loads, contents(t, testnode.NewAuthority(t).File)
	write(entry, other[:len(other)/2])
	expect("CA half written", "renewed", true)
	write(entry, other)
	if expect("CA overwritten in place", "renewed", false); loads != before+1 {
		t.Error("a changed file in the CA directory was not reloaded")
	}
}

// Long-running programs keep one tls.Config. Both the client's and the server's configuration must
// pick up files from another CA.
func TestClientAndServerFollowFiles(t *testing.T) {
	t.Parallel()
	s := newSecret(t, testnode.NewAuthority(t), "first")
	client, err := s.Client()
	must(t, err)
	server, err := s.Server(nil)
	must(t, err)
	server.ClientAuth = tls.RequireAnyClientCert
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	must(t, err)
	defer l.Close()
	uses := func(name string) bool {
		presented := make(chan []*x509.Certificate, 1)
		go func() {
			defer close(presented)
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				_ = conn.(*tls.Conn).Handshake()
				presented <- conn.(*tls.Conn).ConnectionState().PeerCertificates
			}
		}()
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", l.Addr().String(), client)
		theirs := <-presented
		if err != nil {
			return false
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].Subject.CommonName == name && theirs[0].Subject.CommonName == name
	}
	if !uses("first") {
		t.Fatal("the first certificate is not used")
	}
	s.swap(t, testnode.NewAuthority(t), "second")
	poll.Within(t, "both ends use the new certificate and CA", time.Minute, func() bool { return uses("second") })
}

func TestExpiriesReportTheIssuingCA(t *testing.T) {
	t.Parallel()
	ca := testnode.NewAuthority(t)
	f := Files{CACert: filepath.Join(t.TempDir(), "bundle.pem")}
	f.Cert, f.Key = ca.Issue(t, "server")
	f.ClientCert, f.ClientKey = ca.Issue(t, "client")
	unrelated := contents(t, testnode.NewAuthority(t).File)
	must(t, os.WriteFile(f.CACert, slices.Concat(unrelated, contents(t, ca.File), unrelated), 0o600))
	all, err := f.Expiries()
	must(t, err)
	if len(all) != 3 || all[0].Kind != all[0].Certificate.Subject.CommonName || all[1].Kind != all[1].Certificate.Subject.CommonName ||
		all[2].Kind != "ca" || !all[2].Certificate.Equal(parsePEM(contents(t, ca.File))[0]) {
		t.Errorf("%+v", all)
	}
}

func TestDue(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Now()
	for _, c := range []struct {
		lifetime, left time.Duration
		due            bool
	}{
		{365 * day, 31 * day, false}, {365 * day, 29 * day, true}, {90 * day, 29 * day, false}, {90 * day, 17 * day, true},
		{day, 8 * time.Hour, false}, {day, 4 * time.Hour, true}, {day, -time.Second, true},
	} {
		e := Expiry{Certificate: &x509.Certificate{NotBefore: now.Add(c.left - c.lifetime), NotAfter: now.Add(c.left)}}
		if e.Due(now) != c.due {
			t.Errorf("%v of %v left: Due() = %v", c.left, c.lifetime, !c.due)
		}
	}
}

func TestWindowsEncodings(t *testing.T) {
	t.Parallel()
	cert, key := testnode.NewAuthority(t).Issue(t, "node")
	utf16 := []byte("\xff\xfe")
	for _, c := range contents(t, key) {
		utf16 = append(utf16, c, 0)
	}
	must(t, os.WriteFile(key, utf16, 0o600), os.WriteFile(cert, append([]byte("\uFEFF"), contents(t, cert)...), 0o600))
	_, _, err := (&Files{Cert: cert, Key: key}).Pairs()
	must(t, err)
}
