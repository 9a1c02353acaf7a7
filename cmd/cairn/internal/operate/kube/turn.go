package kube

import (
	"context"
	"fmt"
)

// Turn is a release's Lease, which names the node process that was last allowed to stop.
//
// A turn lasts until that process has exited, which the other pods can observe. It therefore needs
// no clock, renewal or release, none of which a stopping pod could be relied on for.
type Turn struct {
	Metadata struct{ ResourceVersion string }
	Spec     struct{ HolderIdentity string }
}

// Turns gives access to the Lease of a StatefulSet.
type Turns interface {
	// Current reads the Lease.
	Current(context.Context) (*Turn, error)
	// Take makes runID the holder. It fails if the Lease has changed since previous was read.
	Take(ctx context.Context, previous *Turn, runID string) error
}

// Turns returns the Lease of the named StatefulSet.
func (c *Client) Turns(set string) Turns {
	return lease{c, fmt.Sprintf("/apis/coordination.k8s.io/v1/namespaces/%s/leases/%s-stop", c.namespace, set)}
}

type lease struct {
	client *Client
	path   string
}

func (l lease) Current(ctx context.Context) (*Turn, error) {
	turn := new(Turn)
	return turn, l.client.get(ctx, l.path, turn)
}

func (l lease) Take(ctx context.Context, previous *Turn, runID string) error {
	patch := object{"metadata": object{"resourceVersion": previous.Metadata.ResourceVersion}, "spec": object{"holderIdentity": runID}}
	return l.client.patch(ctx, l.path, mergePatch, patch, nil)
}
