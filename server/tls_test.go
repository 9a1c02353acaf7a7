package server

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// startTLS starts a server that accepts TLS clients.
func startTLS(t *testing.T, s setup, a *testnode.Authority, args ...string) *testServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cert, key := a.Issue(t, "server")
	s.listener = secureListener{l.(*net.TCPListener)}
	s.args = append(append(s.args, "--tls-port", "1", "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", a.File), args...)
	return start(t, s)
}

// clientTLSConfig returns a client configuration. If name is set, the client presents a
// certificate.
func clientTLSConfig(t *testing.T, a *testnode.Authority, name string) *tls.Config {
	t.Helper()
	pem, err := os.ReadFile(a.File)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "server"}
	conf.RootCAs.AppendCertsFromPEM(pem)
	if name != "" {
		cert, key := a.Issue(t, name)
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf
}

// tunnel returns the address of a proxy that forwards plaintext to the server over TLS.
func tunnel(t *testing.T, to string, conf *tls.Config) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := tls.Dial("tcp", to, conf)
			if err != nil {
				in.Close()
				continue
			}
			go func() {
				_, _ = io.Copy(out, in)
				_ = out.CloseWrite()
				_ = out.NetConn().(*net.TCPConn).CloseWrite()
			}()
			go func() {
				_, _ = io.Copy(in, out)
				in.Close()
				out.Close()
			}()
		}
	}()
	return l.Addr().String()
}

// TestScenariosTLS runs the scenarios over TLS.
func TestScenariosTLS(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]setup{"loop": {}, "portable": {portable: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := testnode.NewAuthority(t)
			srv := startTLS(t, s, a, "--tls-auth-clients", "no")
			runScenarios(t, tunnel(t, srv.addr, clientTLSConfig(t, a, "")), false)
		})
	}
}

// TestLongRepliesOverTLS checks that a reply larger than the socket buffer arrives intact, even if
// the client reads it late.
func TestLongRepliesOverTLS(t *testing.T) {
	t.Parallel()
	a := testnode.NewAuthority(t)
	srv := startTLS(t, setup{}, a, "--tls-auth-clients", "no")
	conn, err := tls.Dial("tcp", srv.addr, clientTLSConfig(t, a, ""))
	if err != nil {
		t.Fatal(err)
	}
	c := wire.NewConn(conn)
	defer c.Close()
	want := strings.Repeat("0123456789abcdef", 1<<18)
	if _, err := c.Must("SET", "k", want); err != nil {
		t.Fatal(err)
	}
	const replies = 8
	for range replies {
		c.Send("GET", "k")
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for range replies {
		if v, err := c.Receive(); err != nil || v.Text != want {
			t.Fatalf("%d bytes, %v", len(v.Text), err)
		}
	}
}

// TestClientCertificates checks that a client certificate's name selects the user.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	a := testnode.NewAuthority(t)
	srv := startTLS(t, setup{}, a, "--requirepass", "secret", "--tls-auth-clients-user", "CN")
	if _, err := srv.node.Users.Set("ann", []string{"on", "+@all", "~*"}); err != nil {
		t.Fatal(err)
	}
	ask := func(conf *tls.Config, args ...string) string {
		conn, err := tls.Dial("tcp", srv.addr, conf)
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		v, err := wire.NewConn(conn).Do(args...)
		if err != nil {
			return err.Error()
		}
		return v.String()
	}
	if got := ask(clientTLSConfig(t, a, "ann"), "ACL", "WHOAMI"); got != `$"ann"` {
		t.Errorf("with ann's certificate: %s", got)
	}
	if got := ask(clientTLSConfig(t, a, "nobody"), "ACL", "WHOAMI"); !strings.Contains(got, "NOAUTH") {
		t.Errorf("with a certificate for an unknown user: %s", got)
	}
	if got := ask(clientTLSConfig(t, a, ""), "PING"); !strings.Contains(got, "certificate") {
		t.Errorf("without a certificate: %s", got)
	}
	if got := ask(clientTLSConfig(t, testnode.NewAuthority(t), "ann"), "PING"); !strings.Contains(got, "certificate") {
		t.Errorf("with an untrusted CA: %s", got)
	}
	other := testnode.NewAuthority(t)
	cert, key := other.Issue(t, "server")
	for i, file := range []string{srv.conf.TLSFiles().Cert, srv.conf.TLSFiles().Key} {
		text, err := os.ReadFile([]string{cert, key}[i])
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	both := clientTLSConfig(t, other, "")
	both.Certificates = clientTLSConfig(t, a, "ann").Certificates
	for deadline := time.Now().Add(10 * time.Second); ; {
		got := ask(both, "ACL", "WHOAMI")
		if got == `$"ann"` {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("after replacing the certificate file: %s", got)
		}
	}
}

// TestCloseAfterRequest checks that a client that sends a request together with close_notify gets
// its reply and then EOF.
func TestCloseAfterRequest(t *testing.T) {
	t.Parallel()
	a := testnode.NewAuthority(t)
	srv := startTLS(t, setup{}, a, "--tls-auth-clients", "no")
	raw, err := net.Dial("tcp", srv.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	held := &bufferingConn{Conn: raw}
	conn := tls.Client(held, clientTLSConfig(t, a, ""))
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	held.hold = true
	if _, err := conn.Write([]byte("PING\r\n")); err != nil {
		t.Fatal(err)
	}
	if err := conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	_ = raw.SetWriteDeadline(time.Time{}) // CloseWrite has set one
	if _, err := raw.Write(held.held); err != nil {
		t.Fatal(err)
	}
	if got := readToEnd(t, conn); got != "+PONG\r\n" {
		t.Errorf("%q", got)
	}
}

// bufferingConn buffers writes.
type bufferingConn struct {
	net.Conn
	hold bool
	held []byte
}

func (h *bufferingConn) Write(b []byte) (int, error) {
	if !h.hold {
		return h.Conn.Write(b)
	}
	h.held = append(h.held, b...)
	return len(b), nil
}

func TestTLSPolicy(t *testing.T) {
	t.Parallel()
	a := testnode.NewAuthority(t)
	srv := startTLS(t, setup{}, a, "--tls-auth-clients", "no")
	const cbc, gcm = tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	for _, c := range []struct {
		name, value            string
		version, offer, expect uint16 // expect is 0 if the handshake must fail
	}{
		{"tls-ciphers", "HIGH", tls.VersionTLS12, cbc, cbc},
		{"tls-ciphers", "HIGH:!aNULL:!SHA1", tls.VersionTLS12, cbc, 0},
		{"tls-ciphers", "HIGH:!aNULL:!SHA1", tls.VersionTLS12, gcm, gcm},
		{"tls-ciphersuites", "TLS_AES_256_GCM_SHA384", tls.VersionTLS13, gcm, tls.TLS_AES_256_GCM_SHA384},
		{"tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256", tls.VersionTLS13, gcm, tls.TLS_CHACHA20_POLY1305_SHA256},
		{"tls-ciphersuites", "TLS_AES_256_GCM_SHA384", tls.VersionTLS12, gcm, gcm},
		{"tls-protocols", "TLSv1.1 TLSv1.3", tls.VersionTLS12, gcm, 0},
		{"tls-protocols", "TLSv1.2", tls.VersionTLS13, gcm, 0},
	} {
		if err := srv.conf.Set([][2]string{{c.name, c.value}}); err != nil {
			t.Fatal(err)
		}
		conf := clientTLSConfig(t, a, "")
		conf.MinVersion, conf.MaxVersion, conf.CipherSuites = c.version, c.version, []uint16{c.offer}
		got := uint16(0)
		if conn, err := tls.Dial("tcp", srv.addr, conf); err == nil {
			if _, err := wire.NewConn(conn).Must("PING"); err == nil {
				got = conn.ConnectionState().CipherSuite
			}
			conn.Close()
		}
		if got != c.expect {
			t.Errorf("%s %s, %s: negotiated %s", c.name, c.value, tls.VersionName(c.version), tls.CipherSuiteName(got))
		}
	}
}

// The client sends no key share for the server's only group, which forces a HelloRetryRequest.
func TestRestrictedSuitesWithHelloRetry(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]setup{"loop": {}, "portable": {portable: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := testnode.NewAuthority(t)
			srv := startTLS(t, s, a, "--tls-auth-clients", "no", "--tls-ciphersuites", "TLS_AES_256_GCM_SHA384")
			srv.tls.config().CurvePreferences = []tls.CurveID{tls.CurveP384}
			client := clientTLSConfig(t, a, "")
			// With an explicit list, crypto/tls sends a key share only for the group that it prefers.
			client.CurvePreferences = []tls.CurveID{tls.X25519MLKEM768, tls.CurveP384}
			conn, err := tls.Dial("tcp", srv.addr, client)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := wire.NewConn(conn).Must("PING"); err != nil {
				t.Fatal(err)
			}
			if state := conn.ConnectionState(); !state.HelloRetryRequest || state.CipherSuite != tls.TLS_AES_256_GCM_SHA384 {
				t.Errorf("retry %v, suite %s", state.HelloRetryRequest, tls.CipherSuiteName(state.CipherSuite))
			}
		})
	}
}

func TestOutgoingTLSObeysPolicy(t *testing.T) {
	t.Parallel()
	a := testnode.NewAuthority(t)
	cert, key := a.Issue(t, "client")
	const cbc = tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA
	srv := start(t, setup{args: []string{
		"--tls-replication", "yes", "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", a.File,
		"--tls-protocols", "TLSv1.2", "--tls-ciphers", "ECDHE-ECDSA-AES256-SHA",
	}})
	hellos := make(chan *tls.ClientHelloInfo, 1)
	primary, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		hellos <- h
		return nil, io.EOF
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer primary.Close()
	defer time.AfterFunc(time.Minute, func() { primary.Close() }).Stop()
	host, port, _ := net.SplitHostPort(primary.Addr().String())
	expect(t, srv.dial(), "REPLICAOF "+host+" "+port, "+OK")
	conn, err := primary.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.(*tls.Conn).Handshake(); len(hellos) == 0 {
		t.Fatal(err)
	}
	if h := <-hellos; !slices.Equal(h.SupportedVersions, []uint16{tls.VersionTLS12}) || !slices.Equal(h.CipherSuites, []uint16{cbc}) {
		t.Errorf("the replica offers versions %x and suites %x", h.SupportedVersions, h.CipherSuites)
	}
}

func TestUserFromCertificateURI(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--tls-auth-clients-user", "URI"}})
	c := srv.dial()
	expect(t, c, "ACL SETUSER spiffe://example/off off", "+OK")
	expect(t, c, "ACL SETUSER spiffe://example/app on", "+OK")
	cert := &x509.Certificate{}
	for _, path := range []string{"/unknown", "/off", "/app"} {
		cert.URIs = append(cert.URIs, &url.URL{Scheme: "spiffe", Host: "example", Path: path})
	}
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}
	if got := srv.certificateUser(state); got != "" {
		t.Errorf("an unverified certificate selected the user %q", got)
	}
	state.VerifiedChains = [][]*x509.Certificate{{cert}}
	if got := srv.certificateUser(state); got != "spiffe://example/app" {
		t.Errorf("got %q", got)
	}
}
