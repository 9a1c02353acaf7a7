// Command packages makes what a release consists of, from the sources that it lies in:
//
//	cd tools/packages && go run . -out ../../dist
//
// For each platform an archive and a bill of materials, for Linux also .deb, .rpm and an image for
// containers, and the checksums of all. Two runs on the same commit write the same bytes, and none
// needs the network once the modules are there. The command is a module of its own, because what it
// needs must not choose versions for Cairn.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// platform is one that packages are made for.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "_" + p.arch }

// release is what all packages have in common.
type release struct {
	root    string // of the sources
	out     string // where the packages go
	scratch string // what is only needed meanwhile
	version version
	time    time.Time // the commit's, which all files have
	texts   texts
	only    []string // the kinds of packages to make; nil for all
}

func main() {
	log.SetFlags(0)
	r := release{root: filepath.Join("..", "..")}
	var name, platforms, program string
	flag.StringVar(&r.out, "out", filepath.Join(r.root, "dist"), "the folder for the packages; what it has of another run stays")
	flag.StringVar(&name, "version", "", "the release, as v1.2.3; what git describe says by default")
	flag.StringVar(&platforms, "platforms", "linux/amd64,linux/arm64,darwin/arm64", "what to build for")
	flag.StringVar(&program, "program", "", "pack this program instead of building one; for a single platform, which must be this one")
	only := flag.String("only", "", "the kinds of packages to make, as deb,image: archive, bill, deb, rpm, image, chart; all by default")
	flag.Parse()
	if *only != "" {
		r.only = strings.Split(*only, ",")
	}
	if err := r.make(name, strings.Split(platforms, ","), program); err != nil {
		log.Fatal("packages: ", err)
	}
}

func (r *release) make(name string, platforms []string, program string) (err error) {
	if r.version, r.time, err = identify(r.root, name); err != nil {
		return err
	}
	if r.scratch, err = os.MkdirTemp("", "cairn-packages"); err != nil {
		return err
	}
	defer os.RemoveAll(r.scratch)
	if err = os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	programs, err := r.programs(platforms, program)
	if err != nil {
		return err
	}
	if r.texts, err = r.write(programs); err != nil {
		return err
	}
	return r.packAll(programs)
}

// programs builds the program for each platform, unless one is given.
func (r *release) programs(platforms []string, given string) (all []built, err error) {
	for _, name := range platforms {
		system, arch, _ := strings.Cut(name, "/")
		b := built{platform: platform{system, arch}, path: given}
		if given == "" {
			log.Printf("building for %s", b.platform)
			if b.path, err = r.build(b.platform); err != nil {
				return nil, err
			}
		}
		all = append(all, b)
	}
	return all, nil
}

func (r *release) packAll(programs []built) error {
	var files []string
	for _, b := range programs {
		log.Printf("packing for %s", b.platform)
		made, err := r.pack(b)
		if err != nil {
			return fmt.Errorf("%s: %w", b.platform, err)
		}
		files = append(files, made...)
	}
	if r.wanted("image") {
		image, err := r.image(programs)
		if err != nil {
			return fmt.Errorf("image: %w", err)
		}
		files = append(files, image...)
	}
	if r.wanted("chart") {
		chart, err := r.chart()
		if err != nil {
			return fmt.Errorf("chart: %w", err)
		}
		files = append(files, chart)
	}
	return r.sums(files)
}

func (r *release) wanted(kind string) bool { return r.only == nil || slices.Contains(r.only, kind) }

// pack makes the packages of one platform and returns their names.
func (r *release) pack(b built) ([]string, error) {
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, m := range []struct {
		kind string
		make func(built, []byte) (string, error)
	}{{"archive", r.archive}, {"bill", r.materials}, {"deb", r.deb}, {"rpm", r.rpm}} {
		if onlyLinux := m.kind == "deb" || m.kind == "rpm"; !r.wanted(m.kind) || onlyLinux && b.os != "linux" {
			continue
		}
		name, err := m.make(b, program)
		if err != nil {
			return nil, err
		}
		files = append(files, name)
	}
	return files, nil
}
