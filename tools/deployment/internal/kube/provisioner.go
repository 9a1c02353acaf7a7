//go:build deployment && linux

package kube

import "net/http"

const storageClass = "host-directory"

func (c *Cluster) createStorageClass() error {
	return c.api.do(http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses", fields{
		"metadata":             fields{"name": storageClass, "annotations": fields{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner":          "cairn.test/" + storageClass,
		"allowVolumeExpansion": true,
		"volumeBindingMode":    "WaitForFirstConsumer",
	}, nil)
}

// dir depends on the UID, so a claim that is created again is empty.
func (cl claim) dir() string { return namespaceDir(cl.Metadata.Namespace) + "/pvc-" + cl.Metadata.UID }

// syncClaims provisions a volume on the host that the scheduler has selected, and confirms
// expansions. Sizes are not enforced.
func (c *Cluster) syncClaims() {
	for _, cl := range c.claims.list() {
		host, size := cl.Metadata.Annotations["volume.kubernetes.io/selected-node"], cl.Spec.Resources.Requests.Storage
		var err error
		switch {
		case cl.Spec.VolumeName == "" && host != "":
			err = c.provision(cl, host)
		case cl.Status.Phase == "Bound" && cl.Status.Capacity.Storage != size:
			status := fields{"capacity": fields{"storage": size}}
			err = c.api.do(http.MethodPatch, cl.path("persistentvolumeclaims")+"/status", fields{"status": status}, nil)
		}
		if err != nil {
			c.log.Print("failed to update a volume; retrying: ", err)
		}
	}
}

func (c *Cluster) provision(cl claim, host string) error {
	onHost := fields{"matchExpressions": []fields{{"key": hostLabel, "operator": "In", "values": []string{host}}}}
	return c.api.do(http.MethodPost, "/api/v1/persistentvolumes", fields{
		"metadata": fields{"name": "pvc-" + cl.Metadata.UID},
		"spec": fields{
			"accessModes":      cl.Spec.AccessModes,
			"capacity":         fields{"storage": cl.Spec.Resources.Requests.Storage},
			"claimRef":         fields{"name": cl.Metadata.Name, "namespace": cl.Metadata.Namespace, "uid": cl.Metadata.UID},
			"local":            fields{"path": cl.dir()},
			"nodeAffinity":     fields{"required": fields{"nodeSelectorTerms": []fields{onHost}}},
			"storageClassName": storageClass,
		},
	}, nil)
}
