package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/cmd/cairn/internal/console"
)

type consoleCmd struct {
	Addr      []string      `arg:"" optional:"" help:"Nodes of a cluster, or a standalone node (port, host:port or URL; default 127.0.0.1:7000). The others are discovered through the first that responds."`
	Listen    string        `default:"127.0.0.1:7900" help:"The address on which to serve the console."`
	Name      []string      `help:"Host names under which the console may be opened, in addition to IP addresses and localhost."`
	HTTPSCert string        `name:"https-cert" type:"path" help:"The console's TLS certificate. Required if other machines can connect."`
	HTTPSKey  string        `name:"https-key" type:"path" help:"The private key for --https-cert."`
	Plaintext bool          `help:"Allow remote access without --https-cert. Passwords are then sent unencrypted."`
	BackupURL string        `name:"backup-url" placeholder:"URL" help:"Read backups from this location instead of the nodes' backup-url."`
	Identity  []string      `type:"path" allowempty:"" placeholder:"FILE" help:"File with the private key, to show and restore keys from encrypted backups."`
	Timeout   time.Duration `default:"5s" help:"The timeout for each request to a node."`
}

// Help is shown by "cairn console --help".
func (consoleCmd) Help() string {
	return `Serves a web console that shows shards, load, and problems with their remedies, backups and settings. It includes a key browser and a command line.
Users log in as ACL users of the cluster and have those users' permissions. Local access needs no login while the default user has no password.

  cairn console 10.0.0.1:7000
  ssh -L 7900:127.0.0.1:7900 HOST        # forward the console on HOST to http://127.0.0.1:7900`
}

func (c *consoleCmd) Run(out *output, access *accessFlags) error {
	seeds := c.Addr
	if len(seeds) == 0 {
		seeds = []string{"127.0.0.1:7000"}
	}
	seeds, settings, err := access.resolveAll(seeds, "")
	if err = cmp.Or(err, checkSeeds(c.Timeout)); err != nil {
		return err
	}
	if settings.Password != "" {
		fmt.Fprintln(out.stderr, "The credentials in the URL are not used: each user logs in to the console.")
	}
	access.settings.TLS, access.settings.Pin = settings.TLS, settings.Pin
	local, err := c.localOnly()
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
		Seeds: seeds, Hosts: c.Name, Open: local, Access: access.settings, Timeout: c.Timeout, BackUp: access.backUpFor,
		BackupURL: c.BackupURL, Identities: c.Identity, Logger: slog.New(slog.DiscardHandler),
	})
	defer page.Close()
	fmt.Fprintf(out.stdout, "The console of %s: %s://%s\nCtrl-C stops it.\n", strings.Join(seeds, " "), scheme, l.Addr())
	return page.Serve(ctx, l)
}

// localOnly reports whether only this machine can reach the console. Remote users need a password,
// which must be protected in transit.
func (c *consoleCmd) localOnly() (bool, error) {
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return false, usageError("--listen %s: expected host:port", c.Listen)
	}
	if (c.HTTPSCert == "") != (c.HTTPSKey == "") {
		return false, usageError("--https-cert and --https-key must be used together")
	}
	ip := net.ParseIP(host)
	if host == "localhost" || ip != nil && ip.IsLoopback() {
		return len(c.Name) == 0, nil // a host name implies remote users behind a proxy
	}
	if c.HTTPSCert == "" && !c.Plaintext {
		return false, usageError("--listen %s allows remote access: set --https-cert and --https-key, or --plaintext on a trusted network", c.Listen)
	}
	return false, nil
}

// backUpFor makes a named backup on behalf of a console user.
func (f *accessFlags) backUpFor(ctx context.Context, account console.Account, addr, name string, report func(string)) error {
	lines := funcWriter(report)
	cmd := &backupNowCmd{Node: addr, Name: name, Wait: true, StorageTimeout: storageRetryTimeout}
	return cmd.run(ctx, account.Apply(f.settings), &output{stdout: lines, stderr: lines})
}

// funcWriter is an io.Writer that passes its output to a function.
type funcWriter func(string)

func (s funcWriter) Write(p []byte) (int, error) {
	s(string(p))
	return len(p), nil
}
