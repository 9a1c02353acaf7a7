package main

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
)

// chart packages the Helm chart, with this release's image as its default.
func (r *release) chart() (string, error) {
	files, err := readTree(filepath.Join(r.root, "tools", "helm", "cairn"), "cairn/")
	if err != nil {
		return "", err
	}
	stamped := false
	for i, f := range files {
		switch f.path {
		case "cairn/Chart.yaml":
			files[i].content = fmt.Appendf(f.content, "appVersion: %q\n", r.imageTag())
		case "cairn/values.yaml":
			files[i].content = bytes.Replace(f.content, []byte("  tag: latest\n"), fmt.Appendf(nil, "  tag: %q\n", r.imageTag()), 1)
			stamped = !bytes.Equal(files[i].content, f.content)
		}
	}
	if !stamped {
		return "", errors.New("values.yaml has no line \"tag: latest\"")
	}
	name := fmt.Sprintf("cairn_%s_chart.tgz", r.version.ordered)
	return name, r.writeTarGz(name, files)
}
