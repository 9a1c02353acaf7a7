package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// component is a CycloneDX component.
type component struct {
	Type    string `json:"type"`
	Ref     string `json:"bom-ref"`
	Name    string `json:"name"`
	Version string `json:"version"`
	URL     string `json:"purl"`
	Hashes  []hash `json:"hashes,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

type sbom struct {
	Format   string `json:"bomFormat"`
	Spec     string `json:"specVersion"`
	Version  int    `json:"version"`
	Metadata struct {
		Time      string    `json:"timestamp"`
		Component component `json:"component"`
	} `json:"metadata"`
	Components []component `json:"components"`
}

// module returns the component for a Go module.
func module(kind, path, version string) component {
	url := fmt.Sprintf("pkg:golang/%s@%s", path, strings.ReplaceAll(version, "+", "%2B"))
	return component{Type: kind, Ref: url, Name: path, Version: version, URL: url}
}

// materials writes the bill of materials, using the build information embedded in the binary.
func (r *release) materials(b built, program []byte) (string, error) {
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		return "", err
	}
	bom := sbom{Format: "CycloneDX", Spec: "1.5", Version: 1}
	bom.Metadata.Time = r.time.Format(time.RFC3339)
	bom.Metadata.Component = module("application", info.Main.Path, r.version.name)
	bom.Metadata.Component.Hashes = []hash{{"SHA-256", fmt.Sprintf("%x", sha256.Sum256(program))}}
	bom.Components = []component{module("library", "stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, d := range info.Deps {
		if d.Replace != nil {
			d = d.Replace
		}
		bom.Components = append(bom.Components, module("library", d.Path, d.Version))
	}
	text, err := json.MarshalIndent(bom, "", "  ")
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("cairn_%s_%s.cdx.json", r.version.ordered, b.platform)
	return name, os.WriteFile(filepath.Join(r.out, name), append(text, '\n'), 0o644)
}

// sums writes the checksums in the form that sha256sum -c reads.
func (r *release) sums(names []string) error {
	slices.Sort(names)
	var b strings.Builder
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(r.out, name))
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "%x  %s\n", sha256.Sum256(content), name)
	}
	fmt.Print(b.String())
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(b.String()), 0o644)
}
