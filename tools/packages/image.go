package main

import (
	"archive/zip"
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// image builds one container image for all Linux architectures, as an archive in the OCI layout. It
// returns no name if there is no Linux binary.
func (r *release) image(programs []built) ([]string, error) {
	base, err := r.base()
	if err != nil {
		return nil, err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var images []v1.Image
	for _, b := range programs {
		if b.os != "linux" {
			continue
		}
		image, err := r.imageOf(b, base)
		if err != nil {
			return nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Platform: &v1.Platform{OS: b.os, Architecture: b.arch}})
		images = append(images, image)
	}
	if len(images) == 0 {
		return nil, nil
	}
	dir := filepath.Join(r.scratch, "image")
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return nil, err
	}
	tag := r.imageTag()
	err = path.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": tag,
		"io.containerd.image.name":          "docker.io/library/cairn:" + tag,
	}))
	if err = errors.Join(err, writeDockerManifest(path, images, tag)); err != nil {
		return nil, err
	}
	name := fmt.Sprintf("cairn_%s_image.tar", r.version.ordered)
	return []string{name}, r.archiveDir(dir, name)
}

// readTree returns the files under dir, with prefix before their relative paths.
func readTree(dir, prefix string) (all []file, err error) {
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		rel, err1 := filepath.Rel(dir, path)
		content, err2 := os.ReadFile(path)
		all = append(all, file{path: prefix + filepath.ToSlash(rel), mode: 0o644, content: content})
		return errors.Join(err1, err2)
	})
	return all, err
}

// archiveDir archives a directory.
func (r *release) archiveDir(dir, name string) error {
	all, err := readTree(dir, "")
	if err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return err
	}
	err = writeTar(f, all, r.time)
	return errors.Join(err, f.Close())
}

// imageOf adds a binary on top of the base layer that all architectures share. The image runs as an
// unprivileged user with a numeric UID, so that orchestrators can verify that it is not root.
func (r *release) imageOf(b built, base v1.Layer) (v1.Image, error) {
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}
	top, err := r.layer([]file{{path: "usr/bin/cairn", mode: 0o755, content: program}})
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if image, err = mutate.AppendLayers(image, base, top); err != nil {
		return nil, err
	}
	return mutate.ConfigFile(image, r.config(b, image))
}

func (r *release) config(b built, image v1.Image) *v1.ConfigFile {
	conf, err := image.ConfigFile()
	if err != nil { // cannot fail for an image built in memory
		panic(err)
	}
	conf = conf.DeepCopy()
	conf.OS, conf.Architecture, conf.Created = b.os, b.arch, v1.Time{Time: r.time}
	for i := range conf.History {
		conf.History[i].Created = conf.Created
	}
	conf.Config = v1.Config{
		User: fmt.Sprintf("%d:%[1]d", owner), WorkingDir: "/var/lib/cairn",
		Entrypoint: []string{"/usr/bin/cairn"}, Cmd: []string{"server", "/etc/cairn/cairn.conf"},
		Env:          []string{"PATH=/usr/bin"},
		Volumes:      map[string]struct{}{"/var/lib/cairn": {}},
		ExposedPorts: map[string]struct{}{"6379/tcp": {}, "16379/tcp": {}, "16379/udp": {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "cairn", "org.opencontainers.image.version": r.version.ordered,
			"org.opencontainers.image.licenses": "Apache-2.0", "org.opencontainers.image.source": "https://github.com/cairndb/cairn",
		},
	}
	return conf
}

func (r *release) layer(files []file) (v1.Layer, error) {
	var b bytes.Buffer
	if err := writeTar(&b, files, r.time); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

const users = "root:x:0:0:root:/:/sbin/nologin\ncairn:x:%d:%[1]d:cairn:/var/lib/cairn:/sbin/nologin\n"

// base returns the layer with everything but the binary: configuration, user, certificates, time
// zones and licences.
func (r *release) base() (v1.Layer, error) {
	conf, err := set(r.texts["cairn.conf"], "dir /var/lib/cairn")
	if err != nil {
		return nil, err
	}
	zones, err := timeZones()
	if err != nil {
		return nil, fmt.Errorf("time zones: %w", err)
	}
	all := []file{
		{path: "tmp/", mode: 0o1777},
		{path: "etc/", mode: 0o755},
		{path: "etc/passwd", mode: 0o644, content: fmt.Appendf(nil, users, owner)},
		{path: "etc/group", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:\ncairn:x:%d:\n", owner)},
		{path: "etc/cairn/", mode: 0o750, owned: true},
		{path: "etc/cairn/cairn.conf", mode: 0o640, owned: true, content: conf},
		{path: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: rootCertificates()},
		{path: "var/lib/cairn/", mode: 0o750, owned: true},
	}
	for _, name := range legal {
		all = append(all, file{path: "usr/share/doc/cairn/" + name, mode: 0o644, content: r.texts[name]})
	}
	return r.layer(append(all, zones...))
}

// rootCertificates returns Mozilla's root certificates. It omits roots with constraints, which PEM
// cannot express.
func rootCertificates() []byte {
	var b bytes.Buffer
	b.WriteString("# Root certificates of Mozilla's programme, under the MPL-2.0. Their source: golang.org/x/crypto/x509roots\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // cannot fail on a buffer
		}
	}
	return b.Bytes()
}

// timeZones returns the time zone database that ships with Go.
func timeZones() ([]file, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, err
	}
	z, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	var all []file
	for _, f := range z.File {
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		in, err := f.Open()
		if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(in)
		if err = errors.Join(err, in.Close()); err != nil {
			return nil, err
		}
		all = append(all, file{path: "usr/share/zoneinfo/" + f.Name, mode: 0o644, content: content})
	}
	return all, nil
}
