package installtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/cairndb/cairn/tools/testnode"
)

// version is the release number of the packages under test.
const version = "1.1.0"

// Packages holds the paths of a Debian package and an OCI archive.
type Packages struct{ Deb, Image string }

// MakePackages packages a program for this machine's architecture into dir, or a new release build
// if program is empty. Both paths must be absolute.
func MakePackages(dir, program string) (Packages, error) {
	root, err := testnode.ModuleRoot()
	if err != nil {
		return Packages{}, err
	}
	cmd := exec.Command("go", "run", ".", "-out", dir, "-version", "v"+version,
		"-platforms", "linux/"+runtime.GOARCH, "-program", program, "-only", "deb,image")
	cmd.Dir, cmd.Env = filepath.Join(root, "tools", "packages"), append(os.Environ(), "SOURCE_DATE_EPOCH=1700000000")
	if out, err := cmd.CombinedOutput(); err != nil {
		return Packages{}, fmt.Errorf("building the packages: %w\n%s", err, out)
	}
	prefix := filepath.Join(dir, "cairn_"+version+"_")
	return Packages{Deb: prefix + runtime.GOARCH + ".deb", Image: prefix + "image.tar"}, nil
}
