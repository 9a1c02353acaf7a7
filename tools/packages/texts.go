package main

import (
	"bytes"
	"compress/gzip"
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// texts maps the names of a package's supporting files to their contents.
type texts map[string][]byte

// onLinux holds the files for Linux packages: the systemd unit, the logrotate configuration and the
// maintainer scripts.
//
//go:embed linux
var onLinux embed.FS

// legal lists the files that must be distributed with the binary.
var legal = []string{"LICENSE", "NOTICE", "THIRD-PARTY-NOTICES.txt"}

// monitoring lists the files for Prometheus and Grafana.
var monitoring = []string{"alerts.yml", "dashboard.json"}

// write gathers the supporting files. The binary itself generates its man page and shell
// completions.
func (r *release) write(programs []built) (texts, error) {
	t := texts{}
	for _, name := range append([]string{"cairn.conf"}, legal...) {
		content, err := os.ReadFile(filepath.Join(r.root, name))
		if err != nil {
			return nil, err
		}
		t[name] = content
	}
	for _, name := range monitoring {
		content, err := os.ReadFile(filepath.Join(r.root, "tools", "monitoring", name))
		if err != nil {
			return nil, err
		}
		t[name] = content
	}
	program, err := r.runnable(programs)
	if err != nil {
		return nil, err
	}
	for name, args := range map[string][]string{
		"cairn.1": {"manual"}, "cairn.bash": {"completion", "bash"}, "_cairn": {"completion", "zsh"}, "cairn.fish": {"completion", "fish"},
	} {
		if t[name], err = ask(program, args...); err != nil {
			return nil, err
		}
	}
	t["cairn.conf.5"] = configurationPage(t["cairn.conf"], r.version.name)
	return t, nil
}

// set replaces the commented-out defaults of the given directives in a configuration file.
func set(conf []byte, directives ...string) ([]byte, error) {
	text := "\n" + string(conf)
	for _, d := range directives {
		name, _, _ := strings.Cut(d, " ")
		before, rest, found := strings.Cut(text, "\n# "+name+" ")
		if !found {
			return nil, fmt.Errorf("cairn.conf has no commented-out default for %s", name)
		}
		_, after, _ := strings.Cut(rest, "\n")
		text = before + "\n" + d + "\n" + after
	}
	return []byte(text[1:]), nil
}

// gzipManPage compresses a man page for installation.
func gzipManPage(page []byte) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(page)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}
