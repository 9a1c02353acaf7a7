//go:build deployment && linux

package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// volumeSyncInterval is how long a change of a Secret can take to reach a pod. Each pod has its own
// timer, so pods disagree for a while, as they do for about a minute with a real kubelet.
const volumeSyncInterval = 5 * time.Second

// podVolumes maintains the directories that the containers of a pod mount.
type podVolumes struct {
	pod *Pod

	mu        sync.Mutex
	token     string
	published map[string]map[string]string // the files in each directory
}

// sync creates or updates all volumes, and returns their directories by name.
func (pv *podVolumes) sync() (map[string]string, error) {
	pv.mu.Lock()
	defer pv.mu.Unlock()
	p, dirs := pv.pod, map[string]string{}
	for _, v := range p.object.Load().Spec.Volumes {
		dir := filepath.Join(p.dir, "volumes", v.Name)
		var err error
		switch {
		case v.PersistentVolumeClaim != nil:
			cl, ok := p.ns.cluster.claims.get(p.ns.Name, v.PersistentVolumeClaim.ClaimName)
			if !ok {
				return nil, fmt.Errorf("claim %s not found", v.PersistentVolumeClaim.ClaimName)
			}
			// A new ext4 file system is not empty.
			dir = cl.dir()
			err = errors.Join(pv.makeDir(dir, 0o775), pv.makeDir(dir+"/lost+found", 0o770))
		case v.EmptyDir != nil:
			err = pv.makeDir(dir, 0o777)
		case v.Projected != nil:
			err = pv.project(dir, v.Projected.DefaultMode, v.Projected.Sources...)
		default:
			err = pv.project(dir, cmp.Or(v.Secret, v.ConfigMap, &dataRef{DefaultMode: 0o644}).DefaultMode, v.projection)
		}
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		dirs[v.Name] = dir
	}
	return dirs, nil
}

// makeDir creates a directory that belongs to the pod's fsGroup, as do the files created in it.
func (pv *podVolumes) makeDir(dir string, mode os.FileMode) error {
	group := pv.pod.object.Load().Spec.SecurityContext.FSGroup
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, group), os.Chmod(dir, mode|os.ModeSetgid))
}

// project replaces all files of a volume atomically. It uses the kubelet's layout, because programs
// that watch the files must cope with it: NAME links to ..data/NAME, and ..data to a directory.
func (pv *podVolumes) project(dir string, mode uint32, sources ...projection) error {
	files := map[string]string{}
	for _, source := range sources {
		if err := pv.collect(files, source); err != nil {
			return err
		}
	}
	if old, ok := pv.published[dir]; ok && maps.Equal(old, files) {
		return nil
	}
	generation := fmt.Sprint("..", pv.pod.ns.cluster.serial.Add(1))
	errs := []error{pv.makeDir(filepath.Join(dir, generation), 0o755)}
	for name, content := range files {
		errs = append(errs, writeFile(filepath.Join(dir, generation, name), content, os.FileMode(mode)|0o440))
		top, _, _ := strings.Cut(name, "/")
		if err := os.Symlink("..data/"+top, filepath.Join(dir, top)); !errors.Is(err, os.ErrExist) {
			errs = append(errs, err)
		}
	}
	errs = append(errs, os.Symlink(generation, dir+"/..data_tmp"), os.Rename(dir+"/..data_tmp", dir+"/..data"))
	if err := errors.Join(errs...); err != nil {
		return err
	}
	pv.published[dir] = files
	return nil
}

func (pv *podVolumes) collect(files map[string]string, from projection) (err error) {
	switch ref := cmp.Or(from.Secret, from.ConfigMap); {
	case ref != nil:
		data, err := pv.pod.ns.data(from.Secret, from.ConfigMap)
		if err != nil || len(ref.Items) == 0 {
			maps.Copy(files, data)
			return err
		}
		for _, item := range ref.Items {
			if content, ok := data[item.Key]; ok {
				files[item.Path] = content
			} else if !ref.Optional {
				return fmt.Errorf("key %s not found", item.Key)
			}
		}
	case from.DownwardAPI != nil:
		for _, item := range from.DownwardAPI.Items {
			if files[item.Path], err = pv.pod.value(item.valueSource, ""); err != nil {
				return err
			}
		}
	case from.ServiceAccountToken != nil:
		if pv.token == "" {
			pv.token, err = pv.pod.requestToken()
		}
		files[from.ServiceAccountToken.Path] = pv.token
	default:
		return errors.ErrUnsupported
	}
	return err
}

// requestToken returns a token of the pod's service account that is valid while the pod exists.
func (p *Pod) requestToken() (string, error) {
	o := p.object.Load()
	var reply struct{ Status struct{ Token string } }
	err := p.ns.cluster.api.do(http.MethodPost, p.ns.path()+"/serviceaccounts/"+o.Spec.ServiceAccountName+"/token", fields{
		"spec": fields{
			"boundObjectRef":    fields{"apiVersion": "v1", "kind": "Pod", "name": p.Name, "uid": o.Metadata.UID},
			"expirationSeconds": 12 * 3600,
		},
	}, into(&reply))
	return reply.Status.Token, err
}
