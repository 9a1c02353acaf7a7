package kube

import (
	"context"
	"fmt"
)

// finishedKey is the environment variable for "cairn cluster restore --finished".
const finishedKey = "CAIRN_RESTORE_FINISHED"

// FinishRestore disables the init container that restores a backup. The nodes alone cannot
// distinguish the loss of all volumes from an installation.
func (c *Client) FinishRestore(ctx context.Context, s *StatefulSet) error {
	name := s.Metadata.Name + "-restore"
	path := c.corePath("configmaps", name)
	var current struct{ Data map[string]string }
	err := c.get(ctx, path, &current)
	if err == nil && current.Data[finishedKey] != "true" {
		err = c.patch(ctx, path, mergePatch, object{"data": object{finishedKey: "true"}}, nil)
	}
	if err != nil {
		return fmt.Errorf("failed to update the ConfigMap %s: %w", name, err)
	}
	return nil
}
