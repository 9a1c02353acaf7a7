package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/internal/secret"
	"github.com/cairndb/cairn/server/wire"
)

// accessFlags are the connection flags shared by all commands that connect to nodes.
type accessFlags struct {
	User   string `env:"CAIRN_USER" allowempty:"" help:"Authenticate as this ACL user instead of the default user."`
	TLS    bool   `env:"CAIRN_TLS" help:"Connect with TLS. Addresses must use the nodes' tls-port."`
	CACert string `name:"cacert" env:"CAIRN_CACERT" allowempty:"" type:"path" help:"The CA certificate that verifies the nodes' certificates."`
	Cert   string `env:"CAIRN_CERT" allowempty:"" type:"path" help:"The client certificate to present to nodes."`
	Key    string `name:"cert-key" env:"CAIRN_CERT_KEY" allowempty:"" type:"path" help:"The private key for --cert."`

	settings wire.Access // set by AfterApply
}

// AfterApply is a kong hook. It validates the flags and loads the TLS files.
func (f *accessFlags) AfterApply() error {
	a := wire.Access{User: f.User, CACert: f.CACert, Cert: f.Cert, Key: f.Key, Source: f.settings.Source}
	if f.TLS {
		if f.CACert == "" {
			return usageError("--tls needs --cacert")
		}
		files := certs.Files{Cert: f.Cert, Key: f.Key, CACert: f.CACert}
		var err error
		if a.TLS, err = files.Client(); err != nil {
			return usageError("--tls: %w", err)
		}
	}
	f.settings = a
	return nil
}

// with returns the connection settings for a command with the given --password. They stay with
// the first cluster that they reach.
func (f *accessFlags) with(password string) wire.Access {
	a := f.settings
	a.Pin = new(wire.Pin)
	a.Password = password
	return a
}

// passwordFlag holds the password flags of a command that logs in to nodes. The tag
// set:"password_help=TEXT" on the embedding field replaces the help of --password.
type passwordFlag struct {
	Password     string `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"${password_help=Authenticate with this password.}"`
	PasswordFile string `env:"CAIRN_PASSWORD_FILE" type:"path" placeholder:"FILE" help:"Read the password from this file, and follow its changes."`
}

// AfterApply is a kong hook. It opens --password-file, unless --password is on the command line. A
// password from the environment counts as an earlier content of the file, because a container's
// variables keep their values when its mounted files change.
func (f *passwordFlag) AfterApply(ctx *kong.Context, access *accessFlags, out *output) error {
	explicit := slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "password" })
	if f.PasswordFile == "" || explicit || access.settings.Source != nil { // kong calls it for each embedding
		return nil
	}
	source, err := openPassword(out, "--password-file", f.PasswordFile, f.Password)
	if err == nil {
		f.Password, access.settings.Source = source.Initial(), source
	}
	return err
}

// openPassword opens the password file that a flag names; see secret.OpenPassword.
func openPassword(out *output, flag, path, earlier string) (*secret.Password, error) {
	source, err := secret.OpenPassword(path, earlier, func(err error) {
		fmt.Fprintf(out.stderr, "cairn: failed to read %s; using the previous password: %v\n", flag, err)
	})
	if err != nil {
		return nil, usageError("%s: %w", flag, err)
	}
	return source, nil
}

// secondPassword holds the password flags for a command's second server. The embedding field must
// have the tags prefix, envprefix and set:"server=TEXT".
type secondPassword struct {
	Password     string `env:"PASSWORD" help:"Authenticate to ${server} with this password."`
	PasswordFile string `env:"PASSWORD_FILE" type:"path" placeholder:"FILE" help:"Read the password for ${server} from this file instead."`
}

// override replaces a password and its source, if one of the flags is set.
func (f *secondPassword) override(out *output, password *string, source *wire.PasswordSource) error {
	switch {
	case f.PasswordFile != "":
		file, err := openPassword(out, "the password file", f.PasswordFile, "")
		if err != nil {
			return err
		}
		*password, *source = file.Initial(), file
	case f.Password != "":
		*password, *source = f.Password, nil
	}
	return nil
}

// adminFlags are the flags of a command that connects to every node of a cluster. The embedding
// field must set the default timeout with the tag set:"timeout=DURATION".
type adminFlags struct {
	passwordFlag `embed:"" set:"password_help=Authenticate to every node with this password."`
	Timeout      time.Duration `default:"${timeout}" help:"The timeout for each request to a node."`
}

// connect validates --timeout and resolves the addresses that a command contacts first.
func (f *adminFlags) connect(access *accessFlags, raw ...string) (*admin.Client, []string, error) {
	if err := checkSeeds(f.Timeout); err != nil {
		return nil, nil, err
	}
	addrs, a, err := access.resolveAll(raw, f.Password)
	return &admin.Client{Access: a, Timeout: f.Timeout}, addrs, err
}

// checkSeeds validates --timeout and the addresses that a command contacts first.
func checkSeeds(timeout time.Duration, addrs ...string) error {
	if timeout <= 0 {
		return usageError("--timeout %v: must be positive", timeout)
	}
	for _, addr := range addrs {
		if err := checkPort(addr); err != nil {
			return err
		}
	}
	return nil
}

func checkPort(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return usageError("%s: expected host:port", addr)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return usageError("%s: the port must be a number from 1 to 65535", addr)
	}
	return nil
}
