package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestSplitSeeds(t *testing.T) {
	want := []string{"7000", "redis://h:1", "redis://u:a,b@h:2", "[::1]:3", "rediss://:c,@h:4"}
	if got := splitSeeds([]string{strings.Join(want, ",")}); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestProxyStartupErrors(t *testing.T) {
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	for flags, want := range map[string]string{
		"":                                       "1 cairn: failed to read the topology",
		"--memory 1mb":                           "2 cairn: --memory 1mb",
		"--listen 6379":                          "2 cairn: --listen 6379",
		"--max-clients 0":                        "2 cairn: --max-clients 0",
		"--namespace u":                          `2 cairn: --namespace "u": must be USER=TAG`,
		"--namespace u=a}":                       `2 cairn: --namespace "u=a}": the tag`,
		"--namespace u=a --namespace u=b":        `2 cairn: --namespace "u=b": this user already`,
		"--namespace u=a --split-transactions u": `2 cairn: --split-transactions "u"`,
		"--spill-limit much":                     `2 cairn: --spill-limit "much"`,
		"--tls-cert-file x":                      "2 cairn: TLS for clients needs both",
	} {
		var text bytes.Buffer
		code := run(strings.Fields(fmt.Sprint("proxy ", port, " ", flags)), &output{stdout: &text, stderr: &text})
		if got := fmt.Sprint(code, " ", &text); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
}

func TestToolsRejectAProxy(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartProxy(t, testnode.StartCluster(t, 1)[0]).Addr()
	for _, args := range [][]string{
		{"cluster", "status", addr}, {"ping", addr, "--safe-to-stop"},
		{"load", addr, writeInput(t, "commands", "SET a 1\n")},
	} {
		if code, out := runTool(t, args); code == exitOK || !strings.Contains(out, "use the address of a node") {
			t.Errorf("%v: exit code %d: %s", args, code, out)
		}
	}
	cairn(t, exitOK, "ping", addr)
}

// TestProxyTLS also checks that clients do not inherit the user of the proxy's certificate.
func TestProxyTLS(t *testing.T) {
	testnode.Parallel(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ca := testnode.NewAuthority(t)
	cert, key := ca.Issue(t, "admin")
	port, err := testnode.FreePorts(2)
	check(err)
	files := []string{"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca.File}
	node := testnode.StartCluster(t, 1, append(files, "--tls-port", strconv.Itoa(port), "--tls-auth-clients-user", "cn")...)[0]
	for _, rules := range []string{"admin on ~* +@all", "default >secret"} {
		_, err = node.Do(strings.Fields("ACL SETUSER " + rules)...)
		check(err)
	}
	metrics := fmt.Sprint("127.0.0.1:", port+1)
	p, err := testnode.New(testnode.ProxyOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "proxy"),
		append(files, strconv.Itoa(port), "--tls", "--cacert", ca.File, "--cert", cert, "--cert-key", key, "--metrics-address", metrics)...))
	check(err)
	testnode.Register(t, p)
	check(p.Launch())
	poll.Until(t, "the proxy listens", func() bool { return strings.Contains(p.Log(), "ready to accept") })

	send := func(conf *tls.Config, commands ...[]string) (wire.Value, error) {
		c, err := wire.Access{TLS: conf}.Dial(t.Context(), p.Addr())
		if err != nil {
			return wire.Value{}, err
		}
		defer c.Close()
		return c.Pipeline(commands...)
	}
	trusted, err := certs.Files{Cert: cert, Key: key, CACert: ca.File}.LoadClient()
	check(err)
	anonymous, err := certs.Files{CACert: ca.File}.LoadClient()
	check(err)
	login, incr := []string{"AUTH", "secret"}, []string{"INCR", "a"}
	if v, err := send(trusted, incr); v.Code() != "NOAUTH" {
		t.Errorf("without a password: %v, %v", v, err)
	}
	for _, conf := range []*tls.Config{nil, anonymous} {
		if v, err := send(conf, login, incr); err == nil {
			t.Errorf("without a certificate: %v", v)
		}
	}
	if v, err := send(trusted, login, []string{"BLPOP", "l", "0.1"}, incr); v.Int() != 1 {
		t.Errorf("with both: %v, %v", v, err)
	}
	poll.Until(t, "the metrics count the requests", func() bool {
		response, err := http.Get("http://" + metrics + "/metrics")
		check(err)
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return bytes.Contains(body, []byte("\ncairn_proxy_requests_total 4\n"))
	})
	check(p.Stop(time.Minute))
}
