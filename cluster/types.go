package cluster

import (
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/internal/topology"
)

// Types of the internal packages that are part of the API.
type (
	// View is an immutable snapshot of the routing state.
	View = topology.View
	// Node is a known node as presented to clients.
	Node = topology.Node
	// Settings holds the options that can change while the node is running.
	Settings = topology.Settings
	// EndpointType specifies which of a node's addresses is given to clients.
	EndpointType = topology.EndpointType
	// FailoverMode is the option of CLUSTER FAILOVER.
	FailoverMode = topology.FailoverMode
	// Storage is the health of a node's disk and files.
	Storage = topology.Storage
	// Rejection is an error that rejects a command. Its text is the error reply, without "ERR ".
	Rejection = topology.Rejection
	// TryAgain is a transient error. Its text is the error reply, without "TRYAGAIN ".
	TryAgain = topology.TryAgain
	// Replicator is the interface through which the cluster controls the node's replication.
	Replicator = role.Replicator
)

// The values of cluster-preferred-endpoint-type.
const (
	EndpointIP       = topology.EndpointIP
	EndpointHostname = topology.EndpointHostname
	EndpointUnknown  = topology.EndpointUnknown
)

// The options of CLUSTER FAILOVER.
const (
	FailoverManual   = topology.FailoverManual
	FailoverForce    = topology.FailoverForce
	FailoverTakeover = topology.FailoverTakeover
)

// The values of Storage. A degraded node has corrupt files, but all its keys are intact.
const (
	StorageOK         = topology.StorageOK
	StorageDegraded   = topology.StorageDegraded
	StorageCorrupt    = topology.StorageCorrupt
	StorageUnwritable = topology.StorageUnwritable
)

// Standalone returns the View of a node that is not in cluster mode.
func Standalone() *View { return topology.Standalone() }

// IsRejection reports whether err is a rejection based on this node's local state.
func IsRejection(err error) bool { return topology.IsRejection(err) }
