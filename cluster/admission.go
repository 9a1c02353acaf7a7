package cluster

import (
	"errors"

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
		return nil, nil
	}
	return admission.Load(admission.Options{FS: o.FS, Path: o.ConfigFile + secretSuffix, Restricted: o.Restricted, Logger: o.Logger})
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
