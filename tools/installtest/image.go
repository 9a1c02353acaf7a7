package installtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Image is a container image as a container engine unpacks it.
type Image struct {
	Root     string // the directory with the root file system
	UID, GID uint32 // parsed from User

	// The remaining fields are those of the OCI configuration.
	User, WorkingDir     string
	Entrypoint, Cmd, Env []string
	Volumes              map[string]struct{}
}

// manifest is an OCI index or image manifest.
type manifest struct {
	Manifests, Layers []struct{ Digest string }
	Config            struct{ Digest string }
}

// UnpackImage unpacks the first image of an OCI archive into the existing directory root. Only the
// superuser can preserve the owners of the files.
func UnpackImage(archive, root string) (*Image, error) {
	layout, err := os.MkdirTemp("", "cairn-image")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(layout)
	if err := untar(archive, layout); err != nil {
		return nil, err
	}
	blob := func(digest string) string {
		return filepath.Join(layout, "blobs", strings.Replace(digest, ":", "/", 1))
	}
	m, err := readJSON[manifest](filepath.Join(layout, "index.json"))
	for err == nil && len(m.Manifests) > 0 {
		m, err = readJSON[manifest](blob(m.Manifests[0].Digest))
	}
	if err != nil {
		return nil, err
	}
	file, err := readJSON[struct{ Config Image }](blob(m.Config.Digest))
	if err != nil {
		return nil, err
	}
	image := &file.Config
	image.Root = root
	if _, err := fmt.Sscanf(image.User, "%d:%d", &image.UID, &image.GID); err != nil {
		return nil, fmt.Errorf("the image's user %q is not numeric: %w", image.User, err)
	}
	for _, layer := range m.Layers {
		if err := untar(blob(layer.Digest), root); err != nil {
			return nil, err
		}
	}
	return image, os.Chmod(root, 0o755) // the image's user needs access
}

func untar(archive, dir string) error {
	if out, err := exec.Command("tar", "-xpf", archive, "-C", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("unpacking %s: %w\n%s", archive, err, out)
	}
	return nil
}

func readJSON[T any](path string) (value T, err error) {
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &value)
	}
	return value, err
}
