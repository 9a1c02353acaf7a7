//go:build deployment && linux

// Package artifacts builds the container image and the Debian package for the deployment tests.
package artifacts

import (
	"os"
	"path/filepath"

	"github.com/cairndb/cairn/tools/installtest"
)

// Image is an unpacked container image.
type Image = installtest.Image

// Set holds the artifacts of one binary.
type Set struct {
	Image  *Image
	Deb    string // the path of the Debian package
	Binary string // the path of the image's entrypoint, which also runs outside the image
}

// Build packages CAIRN_BINARY into dir. Without that variable, it makes a release build, which
// takes minutes.
func Build(dir string) (*Set, error) { return BuildFrom(dir, os.Getenv("CAIRN_BINARY")) }

// BuildFrom is like Build for another binary, such as an earlier release. The path dir must be
// absolute.
func BuildFrom(dir, program string) (_ *Set, err error) {
	if program != "" {
		if program, err = filepath.Abs(program); err != nil {
			return nil, err
		}
	}
	packages, err := installtest.MakePackages(dir, program)
	if err != nil {
		return nil, err
	}
	root := filepath.Join(dir, "rootfs")
	// An image lacks these mount points, and they cannot be created once it is mounted read-only.
	for _, name := range []string{"dev", "proc", "sys"} {
		if err := os.MkdirAll(filepath.Join(root, name), 0o755); err != nil {
			return nil, err
		}
	}
	image, err := installtest.UnpackImage(packages.Image, root)
	if err != nil {
		return nil, err
	}
	return &Set{Image: image, Deb: packages.Deb, Binary: filepath.Join(root, image.Entrypoint[0])}, nil
}
