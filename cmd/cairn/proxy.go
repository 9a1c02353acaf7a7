package main

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/tuning"
	"github.com/cairndb/cairn/cmd/cairn/internal/proxy"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

type proxyCmd struct {
	Seeds             []string      `arg:"" name:"seed" sep:"none" help:"Nodes of the cluster (port, host:port or URL), separated by commas or spaces. The others are discovered."`
	Listen            string        `default:"127.0.0.1:6379" help:"The address on which to serve clients."`
	RetryFor          time.Duration `default:"20s" help:"How long a request waits for an unavailable shard. Set it above cluster-node-timeout."`
	MaxClients        int           `default:"2000" help:"The maximum number of clients. Each may use a connection to every primary."`
	Memory            string        `default:"256mb" help:"The memory limit of the process. It also limits the size of a request."`
	SpillLimit        string        `default:"1gb" help:"The space in the temporary directory for pipelines that do not fit into memory, or 0."`
	Namespace         []string      `sep:"none" placeholder:"USER=TAG" help:"Prefix this user's keys with {TAG}, so that they share a slot. The user needs the key pattern ~{TAG}*. Repeatable."`
	SplitTransactions []string      `sep:"none" placeholder:"USER" help:"Run this user's transactions as one per slot. They are then not atomic: use it for caches, not for queues. Repeatable."`
	Batching          bool          `default:"true" negatable:"" help:"Under load, send the small requests of clients with the same credentials together."`
	MetricsAddress    string        `placeholder:"HOST:PORT" help:"Serve Prometheus metrics at /metrics on this address."`
	ProtectedMode     string        `default:"yes" enum:"yes,no" help:"Reject remote clients while the default user has no password: yes or no."`
	TLSCertFile       string        `name:"tls-cert-file" type:"path" placeholder:"FILE" help:"Require TLS of clients, and present this certificate."`
	TLSKeyFile        string        `name:"tls-key-file" type:"path" placeholder:"FILE" help:"The private key for --tls-cert-file."`
	TLSCACertFile     string        `name:"tls-ca-cert-file" type:"path" placeholder:"FILE" help:"Require clients to present a certificate from this CA."`
	passwordFlag      `embed:"" set:"password_help=Read the topology with this password. Requests of clients never use it."`
}

// Help is shown by "cairn proxy --help".
func (proxyCmd) Help() string {
	return `Presents a cluster as one standalone server, for programs that have no cluster client. Clients log in as ACL users of the cluster.
Transactions, scripts and blocking commands must keep to one slot, unless you use --namespace or --split-transactions.
MSET and DEL are atomic only per slot.

  cairn proxy 7000 --listen 127.0.0.1:6379
  cairn cli 6379 MSET a 1 b 2`
}

func (c *proxyCmd) Run(out *output, access *accessFlags) error {
	log := slog.New(slog.NewTextHandler(out.stdout, nil))
	o, err := c.options(access, log)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	p, err := proxy.New(ctx, o)
	if err != nil {
		return err
	}
	defer p.Close()
	if c.MetricsAddress != "" {
		stop, err := serveMetrics(c.MetricsAddress, p.Metrics())
		if err != nil {
			return err
		}
		defer stop()
	}
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("%w: choose another address with --listen", err)
	}
	tuning.SetGCPercent()
	tuning.SetHeapLimit(proxy.HeapLimit(o.Memory))
	log.Info("ready to accept connections", "address", l.Addr().String(), "tls", o.TLS != nil, "version", programVersion())
	p.Serve(ctx, l)
	log.Info("stopped")
	return nil
}

func (c *proxyCmd) options(access *accessFlags, log *slog.Logger) (o proxy.Options, err error) {
	o = proxy.Options{
		RetryFor: c.RetryFor, MaxClients: c.MaxClients, Logger: log,
		Unprotected: c.ProtectedMode == "no", NoBatching: !c.Batching, SplitTransactions: c.SplitTransactions,
	}
	if o.Seeds, o.Access, err = access.resolveAll(splitSeeds(c.Seeds), c.Password); err != nil {
		return o, err
	}
	switch {
	case c.RetryFor < 0:
		return o, usageError("--retry-for %v: must not be negative", c.RetryFor)
	case c.MaxClients < 1:
		return o, usageError("--max-clients %d: must be positive", c.MaxClients)
	}
	for flag, addr := range map[string]string{"--listen": c.Listen, "--metrics-address": c.MetricsAddress} {
		if err := checkPort(addr); err != nil && addr != "" && !strings.HasSuffix(addr, ":0") {
			return o, usageError("%s %w", flag, err)
		}
	}
	if o.Memory, err = parseMemoryFlag(c.Memory, proxy.MinMemory); err != nil {
		return o, usageError("%w", err)
	}
	if o.SpillLimit, err = parseMemoryFlag(c.SpillLimit, 0); err != nil {
		return o, usageError("--spill-limit %q: must be a size, such as 1gb", c.SpillLimit)
	}
	if o.Namespaces, err = c.namespaces(); err != nil {
		return o, err
	}
	for _, user := range c.SplitTransactions {
		if user == "" || o.Namespaces[user] != "" {
			return o, usageError("--split-transactions %q: must be a user without a namespace", user)
		}
	}
	o.TLS, err = c.clientTLS(log)
	return o, err
}

func (c *proxyCmd) namespaces() (map[string]remote.Namespace, error) {
	tags := map[string]remote.Namespace{}
	for _, arg := range c.Namespace {
		at := strings.LastIndexByte(arg, '=')
		if at < 1 {
			return nil, usageError("--namespace %q: must be USER=TAG", arg)
		}
		user, tag := arg[:at], remote.Namespace("")
		if err := tag.UnmarshalText([]byte(arg[at+1:])); err != nil {
			return nil, usageError("--namespace %q: %w", arg, err)
		}
		if tags[user] != "" {
			return nil, usageError("--namespace %q: this user already has a namespace", arg)
		}
		tags[user] = tag
	}
	return tags, nil
}

// splitSeeds splits arguments at commas, except for those in a URL's password.
func splitSeeds(args []string) (seeds []string) {
	for _, rest := range args {
		for more := true; more; {
			start := 0
			if scheme, after, isURL := strings.Cut(rest, "://"); isURL && !strings.Contains(scheme, ",") {
				authority, _, _ := strings.Cut(after, "://")
				start = len(scheme) + len("://") + strings.LastIndexByte(authority, '@') + 1
			}
			credentials := rest[:start]
			var addr string
			addr, rest, more = strings.Cut(rest[start:], ",")
			seeds = append(seeds, credentials+addr)
		}
	}
	return seeds
}

// clientTLS returns the configuration for clients, or nil for plaintext. It follows changes to the
// files.
func (c *proxyCmd) clientTLS(log *slog.Logger) (*tls.Config, error) {
	files := certs.Files{Cert: c.TLSCertFile, Key: c.TLSKeyFile, CACert: c.TLSCACertFile}
	if files == (certs.Files{}) {
		return nil, nil
	}
	if files.Cert == "" || files.Key == "" {
		return nil, usageError("TLS for clients needs both --tls-cert-file and --tls-key-file")
	}
	current := &certs.Reloader[*tls.Config]{Name: "proxy", Log: log, Load: func(f certs.Files) (*tls.Config, error) {
		cert, _, err := f.Pairs()
		conf := &tls.Config{Certificates: []tls.Certificate{cert}}
		if err == nil && f.CACert != "" {
			conf.ClientAuth = tls.RequireAndVerifyClientCert
			conf.ClientCAs, err = f.Authorities()
		}
		return conf, err
	}}
	if err := current.Reload(files); err != nil {
		return nil, usageError("TLS for clients: %w", err)
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Get(files) }}, nil
}
