package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/cmd/cairn/console"
)

type consoleCmd struct {
	Addr      []string      `arg:"" optional:"" help:"Nodes of the cluster, or one node (host:port): the first that answers tells of the others. 127.0.0.1:7000 unless given."`
	Listen    string        `default:"127.0.0.1:7900" help:"Where the page is served."`
	Name      []string      `help:"Host names by which the page is opened, beside addresses and localhost."`
	HTTPSCert string        `name:"https-cert" type:"path" help:"The page's certificate: needed where other machines can open it."`
	HTTPSKey  string        `name:"https-key" type:"path" help:"The key of --https-cert."`
	Plaintext bool          `help:"Let other machines open the page without --https-cert: passwords can be read on the way."`
	Timeout   time.Duration `default:"5s" help:"How long a node may take to answer."`
}

// Help is shown by "cairn console --help".
func (consoleCmd) Help() string {
	return `Serves a page with the cluster as it is: shards, load, what is wrong and what mends it, keys, a command line. Who opens it logs in as a
user of the cluster, and may do there what that user may do. On this machine nobody has to log in while the default user has no password.

  cairn console 10.0.0.1:7000
  ssh -L 7900:127.0.0.1:7900 HOST        # the page of a console on HOST, at http://127.0.0.1:7900 here`
}

func (c *consoleCmd) Run(out *output, access *accessFlags) error {
	seeds, err := (&clusterStatusCmd{Addr: c.Addr, Host: "127.0.0.1", Port: 7000, Timeout: c.Timeout}).seeds()
	if err != nil {
		return err
	}
	here, err := c.onlyHere()
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("%w: choose another address with --listen", err)
	}
	scheme := "http"
	if c.HTTPSCert != "" {
		files := certs.Files{Cert: c.HTTPSCert, Key: c.HTTPSKey}
		conf, err := files.Server(slog.New(slog.NewTextHandler(out.stderr, nil)))
		if err != nil {
			return usageError("--https-cert: %w", err)
		}
		l, scheme = tls.NewListener(l, conf), "https"
	}
	page := console.New(console.Options{
		Seeds: seeds, Hosts: c.Name, Open: here, User: access.User, Timeout: c.Timeout, BackUp: backUpFor,
		Logger: slog.New(slog.DiscardHandler),
	})
	defer page.Close()
	fmt.Fprintf(out.stdout, "The console of %s: %s://%s\nCtrl-C stops it.\n", strings.Join(seeds, " "), scheme, l.Addr())
	return page.Serve(ctx, l)
}

// onlyHere reports whether only this machine can open the page. Others need a password, and its
// protection on the way.
func (c *consoleCmd) onlyHere() (bool, error) {
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return false, usageError("--listen %s: give host:port", c.Listen)
	}
	if (c.HTTPSCert == "") != (c.HTTPSKey == "") {
		return false, usageError("--https-cert and --https-key belong together")
	}
	ip := net.ParseIP(host)
	if host == "localhost" || ip != nil && ip.IsLoopback() {
		return len(c.Name) == 0, nil // a name is for users that come from elsewhere, by a proxy
	}
	if c.HTTPSCert == "" && !c.Plaintext {
		return false, usageError("--listen %s lets other machines open the page: give --https-cert and --https-key, or --plaintext where nobody can listen in", c.Listen)
	}
	return false, nil
}

// backUpFor makes a named backup for a user of the console.
func backUpFor(ctx context.Context, who console.Account, addr, name string, say func(string)) error {
	lines := sayer(say)
	return (&backupNowCmd{Node: addr, Name: name, Wait: true, StorageTimeout: storagePatience, user: who.User, Password: who.Password}).run(ctx, &output{stdout: lines, stderr: lines})
}

// sayer passes on what is printed.
type sayer func(string)

func (s sayer) Write(p []byte) (int, error) {
	s(string(p))
	return len(p), nil
}
