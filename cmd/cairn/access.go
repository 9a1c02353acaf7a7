package main

import (
	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/server/wire"
)

// accessFlags say how commands reach nodes: they are the same for all commands that do.
type accessFlags struct {
	User   string `env:"CAIRN_USER" allowempty:"" help:"The user whose password --password is; the default user unless given."`
	TLS    bool   `env:"CAIRN_TLS" help:"Speak TLS with nodes: addresses are those of their tls-port."`
	CACert string `name:"cacert" env:"CAIRN_CACERT" allowempty:"" type:"path" help:"The authority that nodes' certificates come from."`
	Cert   string `env:"CAIRN_CERT" allowempty:"" type:"path" help:"The certificate to show to nodes."`
	Key    string `name:"cert-key" env:"CAIRN_CERT_KEY" allowempty:"" type:"path" help:"The key of --cert."`
}

// AfterApply is kong's.
func (f *accessFlags) AfterApply() error {
	a := wire.Access{User: f.User, CACert: f.CACert, Cert: f.Cert, Key: f.Key}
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
	wire.SetAccess(a)
	return nil
}
