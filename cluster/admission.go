package cluster

import (
	"cmp"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/admission"
	"github.com/cairndb/cairn/cluster/internal/peers"
)

// BusState describes the protection of a node's bus.
type BusState = admission.State

// The states of a bus; see package admission.
const (
	BusOpen       = admission.Open
	BusClosing    = admission.Closing
	BusClosed     = admission.Closed
	BusConfigured = admission.Configured
)

// ErrNotAdmitted marks an error after which Meet does not try again.
var ErrNotAdmitted = peers.ErrNotAdmitted

var errBusConfigured = errors.New("this node uses cluster-bus-secret or tls-cluster")

// secretSuffix is appended to the path of nodes.conf, so that a node keeps or loses its generated
// secrets together with its identity.
const secretSuffix = ".secret"

// loadAdmission returns nil unless the node generates its bus secret.
func loadAdmission(o *Options) (*admission.Keeper, error) {
	if o.Secret != "" || o.TLS != nil {
		return nil, CheckBusSecret(*o)
	}
	return admission.Load(admission.Options{FS: o.FS, Path: o.ConfigFile + secretSuffix, Restricted: o.Restricted, Logger: o.Logger})
}

// CheckBusSecret returns the error with which Start rejects a configured secret that would separate
// the node from members that use a generated one. It uses FS, ConfigFile, Secret and TLS.
func CheckBusSecret(o Options) error {
	if o.Secret == "" || o.TLS != nil { // all members switch to TLS at once
		return nil
	}
	return admission.CheckConfigured(cmp.Or(o.FS, vfs.Default), o.ConfigFile+secretSuffix, o.Secret)
}

// resetSecrets deletes the generated secrets of a node that has left its cluster.
func (c *Cluster) resetSecrets() error {
	if c.admission != nil {
		return c.admission.Reset()
	}
	return admission.Discard(c.o.FS, c.o.ConfigFile+secretSuffix, gossip.OpenKey)
}

// SetSecrets replaces the configured secrets of the bus; see gossip.Bus.SetSecrets. It deletes
// generated secrets that the newest one supersedes, because they would prevent the next start.
func (c *Cluster) SetSecrets(history []string) {
	c.bus.SetSecrets(history)
	if err := admission.Discard(c.o.FS, c.o.ConfigFile+secretSuffix, history[0]); err != nil {
		c.log.Warn("cluster: failed to delete the generated bus secret; delete the file before the next start", "err", err)
	}
}

// RejectedBy reports whether the handshake with the bus at addr fails.
func (c *Cluster) RejectedBy(ctx context.Context, addr string) bool {
	conn, err := c.bus.Dial(ctx, addr, kindShard)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, gossip.ErrHandshake)
}

// GeneratesSecret reports whether the bus has neither cluster-bus-secret nor TLS.
func (c *Cluster) GeneratesSecret() bool { return c.admission != nil }

// guarded reports whether this node rejects CLUSTER MEET under the open key.
func (c *Cluster) guarded() bool { return c.admission != nil && c.admission.Guarded() }

// BusState returns the state of the bus and, if it is BusClosing, the members that keep it open.
func (c *Cluster) BusState() (s BusState, pending []*Node) {
	if c.admission == nil {
		return BusConfigured, nil
	}
	s, ids := c.admission.State()
	for _, id := range ids {
		if n := c.View().Node(id); n != nil {
			pending = append(pending, n)
		}
	}
	return s, pending
}

// NeedsSecret reports whether this node can meet only nodes that support AdmitSecrets.
// GeneratesSecret must be true.
func (c *Cluster) NeedsSecret() bool { return c.admission.NeedsSecret() }

// OfferSecrets returns the argument for AdmitSecrets on the node that this one is about to meet.
// GeneratesSecret must be true.
func (c *Cluster) OfferSecrets() string { return c.admission.Offer() }

// AdmitSecrets saves the secrets of an authenticated node, and returns those of this one. The other
// node passes them to its own AdmitSecrets.
func (c *Cluster) AdmitSecrets(offer string) (answer string, err error) {
	if c.admission == nil {
		return "", errBusConfigured
	}
	return c.admission.Admit(offer)
}
