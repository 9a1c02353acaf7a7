package admission

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A member can switch to cluster-bus-secret on its own only with a generated secret as the value,
// because the other members accept no other. It cannot accept the generated secrets in addition to
// a new one: nothing would revoke them, and a copy of a cluster would still reach the original.

// CheckConfigured returns an error if the file at path has generated secrets, and secret is not one
// of them.
func CheckConfigured(files vfs.FS, path, secret string) error {
	r, err := readRing(files, path)
	if err != nil || len(r.secrets) == 0 || slices.Contains(r.secrets, secret) {
		return err
	}
	return fmt.Errorf("cluster-bus-secret differs from the secret that the cluster has generated, so the other members would reject this node: "+
		"use the first line of %s, and rotate the secret once all members have it in cluster-bus-secret-file. "+
		"If you restart all members at once with the new secret, delete that file on each instead", path)
}

// Discard deletes the generated secrets of a node that has no Keeper, unless current is one of them.
func Discard(files vfs.FS, path, current string) error {
	if CheckConfigured(files, path, current) == nil {
		return nil
	}
	return writeRing(files, path, ring{})
}
