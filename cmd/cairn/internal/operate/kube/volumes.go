package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// ParseSize parses a Kubernetes quantity of bytes, such as 20Gi.
func ParseSize(quantity string) (uint64, error) {
	// The API server reports a size with a fraction of a byte, such as 1.1Gi, in thousandths.
	if digits, ok := strings.CutSuffix(quantity, "m"); ok {
		n, err := strconv.ParseUint(digits, 10, 64)
		return n / 1000, err
	}
	if n, err := strconv.ParseFloat(quantity, 64); err == nil && n >= 0 {
		return uint64(n), nil
	}
	return humanize.ParseBytes(quantity)
}

// GrowVolumes raises the claims of the wanted pods to at least the given size, and returns the
// names of those that it has changed.
func (c *Client) GrowVolumes(ctx context.Context, s *StatefulSet, size string) (grown []string, problems error) {
	for ordinal := range s.Wanted() {
		name := fmt.Sprintf("data-%s-%d", s.Metadata.Name, ordinal)
		if changed, err := c.growVolume(ctx, name, size); err != nil {
			problems = errors.Join(problems, fmt.Errorf("failed to grow %s to %s: %w", name, size, err))
		} else if changed {
			grown = append(grown, name)
		}
	}
	return grown, problems
}

func (c *Client) growVolume(ctx context.Context, name, size string) (changed bool, err error) {
	var claim struct {
		Spec struct {
			Resources struct{ Requests struct{ Storage string } }
		}
		Status struct{ Phase string }
	}
	path := c.corePath("persistentvolumeclaims", name)
	if err := c.get(ctx, path, &claim); err != nil && !hasStatus(err, http.StatusNotFound) {
		return false, err
	}
	if claim.Status.Phase != "Bound" {
		return false, errors.New("it has no volume yet")
	}
	have, err := ParseSize(claim.Spec.Resources.Requests.Storage)
	want, wantErr := ParseSize(size)
	if err := errors.Join(err, wantErr); err != nil || have >= want {
		return false, err
	}
	return true, c.patch(ctx, path, mergePatch, object{"spec": object{"resources": object{"requests": object{"storage": size}}}}, nil)
}
