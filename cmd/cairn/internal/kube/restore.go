package kube

import (
	"context"
	"fmt"
)

// FinishRestore disables the init container that restores a backup. The nodes alone cannot
// distinguish the loss of all volumes from an installation.
func (c *Client) FinishRestore(ctx context.Context, s *StatefulSet) error {
	name := s.Metadata.Name + "-restore"
	if err := c.patch(ctx, c.corePath("configmaps", name), mergePatch, object{"data": object{"CAIRN_RESTORE_FINISHED": "true"}}, nil); err != nil {
		return fmt.Errorf("failed to update the ConfigMap %s: %w", name, err)
	}
	return nil
}
