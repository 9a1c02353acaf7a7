package kube

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// podsAnnotation holds the number of pods that the chart's values ask for. spec.replicas is higher
// while the reconciler has brought back a pod that stopped before it was drained.
const podsAnnotation = "cairn/pods"

// StatefulSet holds the fields of a StatefulSet that Cairn reads.
type StatefulSet struct {
	Metadata struct {
		Name, UID, ResourceVersion, DeletionTimestamp string
		Generation                                    int64
		Annotations                                   map[string]string
		ManagedFields                                 []struct{ Manager string }
	}
	Spec struct {
		Replicas       int
		UpdateStrategy struct {
			Type          string
			RollingUpdate struct{ Partition int }
		}
	}
	Status struct {
		ObservedGeneration             int64
		UpdatedReplicas, ReadyReplicas int
	}
}

// Wanted returns the number of pods that the chart's values ask for.
func (s *StatefulSet) Wanted() int {
	if n, err := strconv.Atoi(s.Metadata.Annotations[podsAnnotation]); err == nil {
		return n
	}
	return s.Spec.Replicas
}

// keeps reports whether a pod stays in the cluster, and is started again after it has stopped.
func (s *StatefulSet) keeps(ordinal int) bool { return ordinal < min(s.Wanted(), s.Spec.Replicas) }

// Stopped reports whether an operator has stopped or deleted the whole cluster.
func (s *StatefulSet) Stopped() bool {
	return s.Spec.Replicas == 0 || s.Metadata.DeletionTimestamp != ""
}

// Rolling reports whether Kubernetes has yet to restart pods for a rolling update.
func (s *StatefulSet) Rolling() bool {
	strategy := s.Spec.UpdateStrategy
	return s.Status.ObservedGeneration < s.Metadata.Generation ||
		strategy.Type != "OnDelete" && s.Status.UpdatedReplicas < s.Spec.Replicas-strategy.RollingUpdate.Partition
}

// SplitPodName returns the StatefulSet and ordinal of a pod, given its name or its DNS name.
func SplitPodName(name string) (set string, ordinal int, ok bool) {
	name, _, _ = strings.Cut(name, ".")
	i := strings.LastIndexByte(name, '-')
	ordinal, err := strconv.Atoi(name[i+1:])
	return name[:max(i, 0)], ordinal, i > 0 && err == nil
}

func (c *Client) statefulSetPath(name string) string {
	return fmt.Sprintf("/apis/apps/v1/namespaces/%s/statefulsets/%s", c.namespace, name)
}

// StatefulSet reads a StatefulSet.
func (c *Client) StatefulSet(ctx context.Context, name string) (*StatefulSet, error) {
	s := new(StatefulSet)
	return s, c.get(ctx, c.statefulSetPath(name), s)
}

// Scale sets the number of pods, unless the StatefulSet has changed since s was read. It then gives
// up its ownership of that field, with which Helm's next server-side apply would conflict.
func (c *Client) Scale(ctx context.Context, s *StatefulSet, replicas int) error {
	path := c.statefulSetPath(s.Metadata.Name)
	if replicas != s.Spec.Replicas {
		patch := object{"metadata": object{"resourceVersion": s.Metadata.ResourceVersion}, "spec": object{"replicas": replicas}}
		s = new(StatefulSet)
		if err := c.patch(ctx, path, mergePatch, patch, s); err != nil {
			return err
		}
	}
	for i, entry := range s.Metadata.ManagedFields {
		if entry.Manager == fieldManager {
			at := "/metadata/managedFields/" + strconv.Itoa(i)
			return c.patch(ctx, path, jsonPatch, []object{{"op": "test", "path": at + "/manager", "value": fieldManager}, {"op": "remove", "path": at}}, nil)
		}
	}
	return nil
}
