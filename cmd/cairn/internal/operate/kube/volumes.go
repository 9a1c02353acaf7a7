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
// names of those that it has changed. A volume that is still smaller is a problem.
func (c *Client) GrowVolumes(ctx context.Context, s *StatefulSet, size string) (grown []string, problems error) {
	for ordinal := range s.Wanted() {
		name := fmt.Sprintf("data-%s-%d", s.Metadata.Name, ordinal)
		changed, err := c.growVolume(ctx, name, size)
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("%s has not grown to %s: %w", name, size, err))
		}
		if changed {
			grown = append(grown, name)
		}
	}
	return grown, problems
}

// claim holds the fields of a PersistentVolumeClaim that Cairn reads.
type claim struct {
	Spec struct {
		Resources struct{ Requests struct{ Storage string } }
	}
	Status struct {
		Phase                     string
		Capacity                  struct{ Storage string }
		Conditions                []struct{ Type, Status, Message string }
		AllocatedResourceStatuses struct{ Storage string }
	}
}

// pending returns what Kubernetes reports about an unfinished expansion.
func (cl *claim) pending() error {
	state := []string{"its capacity is " + cl.Status.Capacity.Storage}
	for _, c := range cl.Status.Conditions {
		if c.Status == "True" {
			state = append(state, strings.TrimSuffix(c.Type+": "+c.Message, ": "))
		}
	}
	return errors.New(strings.Join(state, "; "))
}

func (c *Client) growVolume(ctx context.Context, name, size string) (changed bool, err error) {
	var cl claim
	path := c.corePath("persistentvolumeclaims", name)
	if err := c.get(ctx, path, &cl); err != nil && !hasStatus(err, http.StatusNotFound) {
		return false, err
	}
	if cl.Status.Phase != "Bound" {
		return false, errors.New("it has no volume yet")
	}
	// The capacity changes only when both the volume and its file system have grown.
	capacity, err := ParseSize(cl.Status.Capacity.Storage)
	requested, requestErr := ParseSize(cl.Spec.Resources.Requests.Storage)
	want, wantErr := ParseSize(size)
	if err := errors.Join(err, requestErr, wantErr); err != nil || capacity >= want {
		return false, err
	}
	// Kubernetes retries an impossible expansion only with a smaller request.
	infeasible := cl.Status.AllocatedResourceStatuses.Storage == "ControllerResizeInfeasible"
	if changed = requested < want || requested > want && infeasible; changed {
		if err := c.patch(ctx, path, mergePatch, object{"spec": object{"resources": object{"requests": object{"storage": size}}}}, nil); err != nil {
			return false, err
		}
	}
	return changed, cl.pending()
}
