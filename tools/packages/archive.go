package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// archive builds the relocatable tar.gz with the binary and its supporting files.
func (r *release) archive(b built, program []byte) (string, error) {
	dir := fmt.Sprintf("cairn_%s_%s", r.version.ordered, b.platform)
	files := []file{{path: dir + "/", mode: 0o755}, {path: dir + "/cairn", mode: 0o755, content: program}}
	for _, name := range slices.Concat([]string{"cairn.conf", "cairn.1", "cairn.conf.5", "cairn.bash", "_cairn", "cairn.fish"}, legal, monitoring) {
		files = append(files, file{path: dir + "/" + name, mode: 0o644, content: r.texts[name]})
	}
	manual, err := r.manual(dir + "/")
	if err != nil {
		return "", err
	}
	files = append(files, manual...)
	if b.os == "linux" {
		for _, name := range []string{"cairn.service", "cairn-proxy.service", "proxy.env", "cairn-standby.service", "standby.env"} {
			text, err := onLinux.ReadFile("linux/" + name)
			if err != nil {
				return "", err
			}
			files = append(files, file{path: dir + "/" + name, mode: 0o644, content: text})
		}
	}
	name := dir + ".tar.gz"
	return name, r.writeTarGz(name, files)
}

func (r *release) writeTarGz(name string, files []file) error {
	f, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return err
	}
	z := gzip.NewWriter(f)
	err = writeTar(z, files, r.time)
	return errors.Join(err, z.Close(), f.Close())
}
