package main

import (
	"encoding/json"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// imageTag is the version as a tag, which may not contain a plus sign.
func (r *release) imageTag() string { return strings.ReplaceAll(r.version.ordered, "+", "_") }

// writeDockerManifest adds manifest.json, the only index that Docker's classic image store reads.
// That format cannot select an image by platform, so each image is tagged with its architecture,
// and the first one also gets the plain tag and "latest".
func writeDockerManifest(path layout.Path, images []v1.Image, tag string) error {
	blob := func(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }
	var all tarball.Manifest
	for i, image := range images {
		manifest, err := image.Manifest()
		if err != nil {
			return err
		}
		config, err := image.ConfigFile()
		if err != nil {
			return err
		}
		entry := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{"cairn:" + tag + "-" + config.Architecture}}
		if i == 0 {
			entry.RepoTags = append(entry.RepoTags, "cairn:"+tag, "cairn:latest")
		}
		for _, layer := range manifest.Layers {
			entry.Layers = append(entry.Layers, blob(layer))
		}
		all = append(all, entry)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return path.WriteFile("manifest.json", text, 0o644)
}
