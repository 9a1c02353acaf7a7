//go:build deployment && linux

package kube

// These types declare the fields of the Kubernetes API that the stand-ins implement. They are only
// decoded, which ignores case, so they need no tags.

const hostLabel = "kubernetes.io/hostname"

type objectKey struct{ namespace, name string }

type object struct {
	Metadata struct {
		Name, Namespace, UID       string
		Labels, Annotations        map[string]string
		Generation                 int
		DeletionGracePeriodSeconds *int // set once the object is being deleted
	}
}

func (o object) key() objectKey { return objectKey{o.Metadata.Namespace, o.Metadata.Name} }

func (o object) path(resource string) string {
	return "/api/v1/namespaces/" + o.Metadata.Namespace + "/" + resource + "/" + o.Metadata.Name
}

type secret struct {
	object
	Data map[string][]byte
}

type configMap struct {
	object
	Data map[string]string
}

type claim struct {
	object
	Spec struct {
		AccessModes []string
		Resources   struct{ Requests struct{ Storage string } }
		VolumeName  string
	}
	Status struct {
		Phase    string
		Capacity struct{ Storage string }
	}
}

type namedPort struct {
	Name, Protocol string
	Port           int
}

type service struct {
	object
	Spec struct {
		ClusterIP string
		Ports     []namedPort
	}
}

func (s service) headless() bool { return s.Spec.ClusterIP == "None" }

type endpointSlice struct {
	object
	Ports     []namedPort
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready, Serving bool }
	}
}

// A workload is a StatefulSet or a Deployment.
type workload struct {
	object
	Spec   struct{ Replicas int }
	Status struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
}

type podObject struct {
	object
	Spec struct {
		NodeName, Subdomain, RestartPolicy, ServiceAccountName string

		InitContainers, Containers    []containerSpec
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
		TerminationGracePeriodSeconds int
		Volumes                       []volume
	}
}

type containerSpec struct {
	Name, Image   string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   *valueSource
	}
	EnvFrom []struct{ SecretRef, ConfigMapRef *dataRef }
	Ports   []struct {
		Name          string
		ContainerPort int
	}
	Resources       struct{ Limits, Requests map[string]string }
	SecurityContext struct{ ReadOnlyRootFilesystem bool }
	VolumeMounts    []struct {
		Name, MountPath, SubPath string
		ReadOnly                 bool
	}
	Lifecycle struct{ PreStop *handler }

	StartupProbe, ReadinessProbe, LivenessProbe *probe
}

type valueSource struct {
	SecretKeyRef, ConfigMapKeyRef *dataRef

	FieldRef         *struct{ FieldPath string }
	ResourceFieldRef *struct{ ContainerName, Resource, Divisor string }
}

// A dataRef refers to a Secret or a ConfigMap, from a variable or from a volume.
type dataRef struct {
	Name, SecretName, Key string
	Optional              bool
	Items                 []struct{ Key, Path string }
	DefaultMode           uint32
}

type volume struct {
	projection
	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct {
		Sources     []projection
		DefaultMode uint32
	}
}

type projection struct {
	Secret, ConfigMap   *dataRef
	ServiceAccountToken *struct{ Path string }
	DownwardAPI         *struct {
		Items []struct {
			valueSource
			Path string
		}
	}
}

type handler struct {
	Exec               *struct{ Command []string }
	Sleep              *struct{ Seconds int }
	HTTPGet, TCPSocket *struct {
		Path string
		Port any // a name or a number
	}
}

type probe struct {
	handler
	InitialDelaySeconds, PeriodSeconds, TimeoutSeconds, FailureThreshold, TerminationGracePeriodSeconds int
}
