package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers itself
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers itself
)

// installed returns the files of a .deb or .rpm, with their installed paths.
func (r *release) installed(program []byte) ([]file, error) {
	// The node listens only on loopback until the operator configures remote access.
	conf, err := set(r.texts["cairn.conf"], "bind 127.0.0.1 -::1", "dir /var/lib/cairn", "logfile /var/log/cairn/cairn.log")
	if err != nil {
		return nil, err
	}
	all := []file{
		{path: "/usr/bin/cairn", mode: 0o755, content: program},
		{path: "/etc/cairn/", mode: 0o750, owned: true}, // CONFIG REWRITE and ACL SAVE write there
		{path: "/etc/cairn/cairn.conf", mode: 0o640, owned: true, config: true, content: conf},
		{path: "/var/lib/cairn/", mode: 0o750, owned: true},
		{path: "/var/log/cairn/", mode: 0o750, owned: true},
		{path: "/usr/share/bash-completion/completions/cairn", mode: 0o644, content: r.texts["cairn.bash"]},
		{path: "/usr/share/zsh/vendor-completions/_cairn", mode: 0o644, only: "deb", content: r.texts["_cairn"]},
		{path: "/usr/share/zsh/site-functions/_cairn", mode: 0o644, only: "rpm", content: r.texts["_cairn"]},
		{path: "/usr/share/fish/vendor_completions.d/cairn.fish", mode: 0o644, content: r.texts["cairn.fish"]},
	}
	for _, name := range slices.Concat(legal, monitoring) {
		all = append(all, file{path: "/usr/share/doc/cairn/" + name, mode: 0o644, content: r.texts[name]})
	}
	manual, err := r.manual("/usr/share/doc/cairn/")
	if err != nil {
		return nil, err
	}
	all = append(all, file{path: "/usr/share/doc/cairn/", mode: 0o755})
	all = append(all, manual...)
	for _, name := range []string{"cairn.1", "cairn.conf.5"} {
		page, err := gzipManPage(r.texts[name])
		if err != nil {
			return nil, err
		}
		all = append(all, file{path: "/usr/share/man/man" + name[len(name)-1:] + "/" + name + ".gz", mode: 0o644, content: page})
	}
	for _, f := range []struct {
		source string
		file
	}{
		{"cairn.service", file{path: "/usr/lib/systemd/system/cairn.service", mode: 0o644}},
		{"cairn-proxy.service", file{path: "/usr/lib/systemd/system/cairn-proxy.service", mode: 0o644}},
		{"proxy.env", file{path: "/etc/cairn/proxy.env", mode: 0o600, config: true}}, // systemd reads it as root
		{"cairn-standby.service", file{path: "/usr/lib/systemd/system/cairn-standby.service", mode: 0o644}},
		{"standby.env", file{path: "/etc/cairn/standby.env", mode: 0o600, config: true}},
		{"cairn.logrotate", file{path: "/etc/logrotate.d/cairn", mode: 0o644, config: true}},
	} {
		if f.content, err = onLinux.ReadFile("linux/" + f.source); err != nil {
			return nil, err
		}
		all = append(all, f.file)
	}
	return all, nil
}

func (r *release) deb(b built, program []byte) (string, error) { return r.install("deb", b, program) }
func (r *release) rpm(b built, program []byte) (string, error) { return r.install("rpm", b, program) }

// install builds a .deb or .rpm package.
func (r *release) install(kind string, b built, program []byte) (string, error) {
	all, err := r.installed(program)
	if err != nil {
		return "", err
	}
	info := &nfpm.Info{
		Name: "cairn", Arch: b.arch, Platform: b.os, Version: r.version.ordered, MTime: r.time, DisableGlobbing: true,
		Maintainer: "The Cairn Authors", Homepage: "https://github.com/cairndb/cairn", License: "Apache-2.0", Section: "database", Priority: "optional",
		Description: "durable, disk-backed cluster database that speaks the Redis protocol\nThe data set can be many times larger than memory, and every acknowledged write\nsurvives a process crash. Redis clients work unmodified.",
	}
	info.RPM.BuildHost, info.RPM.Group = "cairn", "Applications/Databases"
	info.Recommends = []string{"logrotate"}
	info.Deb.Predepends = []string{"passwd"} // the files' owner must exist before they are unpacked
	if kind == "rpm" {
		info.Depends = []string{"/usr/sbin/useradd"}
	}
	if err := r.scripts(&info.Scripts); err != nil {
		return "", err
	}
	for i, f := range all {
		if f.only != "" && f.only != kind {
			continue
		}
		c, err := r.content(filepath.Join(kind+"_"+b.arch, strconv.Itoa(i)), &f)
		if err != nil {
			return "", err
		}
		info.Contents = append(info.Contents, c)
	}
	return r.manage(kind, info)
}

// content writes f to the scratch directory and returns its nfpm entry.
func (r *release) content(scratch string, f *file) (*files.Content, error) {
	c := &files.Content{Destination: f.path, FileInfo: &files.ContentFileInfo{Owner: "root", Group: "root", Mode: os.FileMode(f.mode), MTime: r.time}}
	if f.owned {
		c.FileInfo.Owner, c.FileInfo.Group = "cairn", "cairn"
	}
	if f.isDir() {
		c.Type, c.Destination = files.TypeDir, strings.TrimSuffix(f.path, "/")
		return c, nil
	}
	if f.config {
		c.Type = files.TypeConfigNoReplace
	}
	c.Source = filepath.Join(r.scratch, scratch)
	return c, errors.Join(os.MkdirAll(filepath.Dir(c.Source), 0o755), os.WriteFile(c.Source, f.content, 0o600))
}

func (r *release) scripts(s *nfpm.Scripts) error {
	var errs []error
	for name, path := range map[string]*string{
		"before-install": &s.PreInstall, "after-install": &s.PostInstall, "before-remove": &s.PreRemove, "after-remove": &s.PostRemove,
	} {
		text, err := onLinux.ReadFile("linux/" + name + ".sh")
		*path = filepath.Join(r.scratch, name)
		errs = append(errs, err, os.WriteFile(*path, text, 0o755))
	}
	return errors.Join(errs...)
}

func (r *release) manage(kind string, info *nfpm.Info) (string, error) {
	info = nfpm.WithDefaults(info)
	packager, err := nfpm.Get(kind)
	if err == nil {
		err = nfpm.PrepareForPackager(info, kind)
	}
	if err != nil {
		return "", err
	}
	// GitHub would replace the tilde of a pre-release, and the name would not match SHA256SUMS.
	name := strings.ReplaceAll(packager.ConventionalFileName(info), "~", ".")
	f, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return "", err
	}
	err = packager.Package(info, f)
	return name, errors.Join(err, f.Close())
}
