package kube

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// Nodes whose TLS settings differ too much cannot communicate, and a template cannot see the
// previous values. The chart therefore has a ConfigMap that is named after its TLS stage, and the
// reconciler occupies the names of the stages that must not come next. Helm rejects an upgrade to
// such a stage before it changes anything, and quotes the annotation that names the object's
// release. Argo CD stops because the object is immutable, and in an early sync wave.

// nextTLSStages lists the stages whose nodes work together with the nodes of each stage.
var nextTLSStages = map[string][]string{
	"off":     {"listen"},
	"listen":  {"off", "prefer"},
	"prefer":  {"listen", "require"},
	"require": {"prefer"},
	"on":      {},
}

func tlsAdvice(stage string) string {
	const reinstall = "uninstall the release and install it with the new values, which keeps the data"
	if stage == "on" {
		return "This change of TLS needs all nodes to stop: " + reinstall
	}
	return "This change of TLS would stop the cluster. With tls.secretName, set tls.migration to listen, prefer and require " +
		"in three upgrades, and wait for each; reverse the order to disable TLS. Or " + reinstall
}

// GuardTLS blocks the upgrades that would stop a cluster whose nodes are all in the given stage.
func (c *Client) GuardTLS(ctx context.Context, s *StatefulSet, stage string) error {
	for other := range nextTLSStages {
		if other == stage {
			continue
		}
		name := fmt.Sprintf("%s-tls-%s", s.Metadata.Name, other)
		path, allowed := c.corePath("configmaps", name), slices.Contains(nextTLSStages[stage], other)
		var current struct{ Data struct{ Blocked string } }
		err := c.get(ctx, path, &current)
		absent := hasStatus(err, http.StatusNotFound)
		// A tool that does not prune leaves the chart's ConfigMaps of earlier stages behind.
		if err == nil && allowed == (current.Data.Blocked != "") {
			err = c.do(ctx, http.MethodDelete, path, "", nil, nil)
			absent = err == nil
		}
		switch {
		case absent && allowed:
			err = nil
		case absent: // unlike a POST, an apply can be permitted for specific names
			err = c.patch(ctx, path, applyPatch, blocker(s, name, tlsAdvice(stage)), nil)
		}
		if err != nil {
			return fmt.Errorf("failed to update the ConfigMap %s: %w", name, err)
		}
	}
	return nil
}

// blocker returns a ConfigMap that is deleted together with the StatefulSet.
func blocker(s *StatefulSet, name, advice string) object {
	return object{
		"apiVersion": "v1", "kind": "ConfigMap", "immutable": true, "data": object{"blocked": advice},
		"metadata": object{
			"name": name, "annotations": object{"meta.helm.sh/release-name": advice},
			"ownerReferences": []object{{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": s.Metadata.Name, "uid": s.Metadata.UID}},
		},
	}
}
