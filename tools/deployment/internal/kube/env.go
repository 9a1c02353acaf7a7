//go:build deployment && linux

package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type environment map[string]string

var variableReference = regexp.MustCompile(`\$\$|\$\([^)]+\)`)

// expand replaces $(NAME) if the variable is defined. $$ escapes a dollar sign.
func (e environment) expand(s string) string {
	return variableReference.ReplaceAllStringFunc(s, func(match string) string {
		if match == "$$" {
			return "$"
		}
		if value, ok := e[match[2:len(match)-1]]; ok {
			return value
		}
		return match
	})
}

func (c *container) environment(image Image) (environment, error) {
	env := environment{
		"HOME": image.WorkingDir, "HOSTNAME": c.pod.Name,
		"KUBERNETES_SERVICE_HOST": apiServiceIP, "KUBERNETES_SERVICE_PORT": "443",
	}
	for _, entry := range image.Env {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	for _, from := range c.spec.EnvFrom {
		data, err := c.pod.ns.data(from.SecretRef, from.ConfigMapRef)
		if err != nil {
			return nil, err
		}
		maps.Copy(env, data)
	}
	for _, v := range c.spec.Env {
		if v.ValueFrom == nil {
			env[v.Name] = env.expand(v.Value)
			continue
		}
		switch value, err := c.pod.value(*v.ValueFrom, c.spec.Name); {
		case err == nil:
			env[v.Name] = value
		case !errors.Is(err, errOptionalKey):
			return nil, fmt.Errorf("variable %s: %w", v.Name, err)
		}
	}
	return env, nil
}

// data returns the content of a Secret or a ConfigMap. Exactly one of the references is set.
func (n *Namespace) data(secretRef, configMapRef *dataRef) (map[string]string, error) {
	ref := cmp.Or(secretRef, configMapRef)
	name, data := cmp.Or(ref.Name, ref.SecretName), map[string]string{}
	if s, ok := n.cluster.secrets.get(n.Name, name); ok && secretRef != nil {
		for key, value := range s.Data {
			data[key] = string(value)
		}
	} else if m, ok := n.cluster.configMaps.get(n.Name, name); ok && configMapRef != nil {
		data = m.Data
	} else if !ref.Optional {
		return nil, fmt.Errorf("%s not found", name)
	}
	return data, nil
}

var errOptionalKey = errors.New("an optional key is absent")

func (p *Pod) value(from valueSource, containerName string) (string, error) {
	if from.FieldRef != nil {
		return p.field(from.FieldRef.FieldPath)
	}
	if ref := from.ResourceFieldRef; ref != nil {
		return p.resource(cmp.Or(ref.ContainerName, containerName), ref.Resource, ref.Divisor)
	}
	data, err := p.ns.data(from.SecretKeyRef, from.ConfigMapKeyRef)
	ref := cmp.Or(from.SecretKeyRef, from.ConfigMapKeyRef)
	if value, ok := data[ref.Key]; ok || err != nil {
		return value, err
	}
	if ref.Optional {
		return "", errOptionalKey
	}
	return "", fmt.Errorf("%s has no key %s", ref.Name, ref.Key)
}

func (p *Pod) field(path string) (string, error) {
	o := p.object.Load()
	name, key, _ := strings.Cut(strings.TrimSuffix(path, "']"), "['")
	value, ok := map[string]string{
		"metadata.annotations": o.Metadata.Annotations[key],
		"metadata.labels":      o.Metadata.Labels[key],
		"metadata.name":        p.Name,
		"metadata.namespace":   p.ns.Name,
		"metadata.uid":         o.Metadata.UID,
		"spec.nodeName":        p.Host,
		"status.podIP":         p.IP().String(),
	}[name]
	if !ok {
		return "", fmt.Errorf("field %s: %w", path, errors.ErrUnsupported)
	}
	return value, nil
}

// resource returns a request or a limit, such as "limits.memory". A limit defaults to the host's.
func (p *Pod) resource(containerName, path, divisor string) (string, error) {
	for _, c := range slices.Concat(p.initContainers, p.containers) {
		if c.spec.Name != containerName {
			continue
		}
		kind, name, _ := strings.Cut(path, ".")
		amount := c.spec.Resources.Requests[name]
		if kind == "limits" {
			amount = cmp.Or(c.spec.Resources.Limits[name], hostResources[name])
		}
		return fmt.Sprintf("%.0f", math.Ceil(quantity(amount)/cmp.Or(quantity(divisor), 1))), nil
	}
	return "", fmt.Errorf("container %s not found", containerName)
}

var quantityUnits = map[string]float64{
	"m": 1e-3, "": 1, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
}

// quantity parses an amount that the API server has validated. An empty one is 0.
func quantity(s string) float64 {
	digits := strings.TrimRight(s, "mkKMGTi")
	n, _ := strconv.ParseFloat(digits, 64)
	return n * quantityUnits[s[len(digits):]]
}
