package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	at := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for name, want := range map[string]string{
		"v1.2.3": "1.2.3", "v1.2.3-rc.1": "1.2.3-rc.1",
		"v1.2.3-14-g0123abc": "1.2.3+14.g0123abc", "v1.2.3-14-g0123abc-dirty": "1.2.3+14.g0123abc",
		"0123abc-dirty": "0.0.0+20300102030405.0123abc.dirty", "v1.2.3-rc.1-14-g0123abc": "1.2.3-rc.1+14.g0123abc",
		"v1.2.3+0123456789ab":            "0.0.0+20300102030405.0123456789ab",
		"v1.2.3-dev+0123456789ab":        "0.0.0+20300102030405.0123456789ab",
		"v1.2.3-rc.1+0123456789ab-dirty": "0.0.0+20300102030405.0123456789ab.dirty",
	} {
		if got := newVersion(name, at); got.ordered != want || got.name != name {
			t.Errorf("%s is ordered as %s, want %s", name, got.ordered, want)
		}
	}
}

// TestReproducibleBuild checks that release builds are reproducible.
func TestReproducibleBuild(t *testing.T) {
	t.Parallel()
	first, second := makeAll(t), makeAll(t)
	if len(first) != 6 {
		t.Errorf("%d packages", len(first))
	}
	for name, content := range first {
		if !bytes.Equal(content, second[name]) {
			t.Errorf("%s differs", name)
		}
	}
	checkChartAndImage(t, first["cairn_1.2.3_chart.tgz"], first["cairn_1.2.3_image.tar"])
	checkManual(t, first["cairn_1.2.3_linux_arm64.tar.gz"], first["cairn-1.2.3-1.aarch64.rpm"])
	checkUnits(t, first["cairn_1.2.3_linux_arm64.tar.gz"], first["cairn-1.2.3-1.aarch64.rpm"])
}

// checkUnits looks for the names of the systemd files, which both formats terminate with NUL.
func checkUnits(t *testing.T, archive, rpm []byte) {
	z, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(z)
	for _, file := range []string{"cairn.service", "cairn-proxy.service", "proxy.env", "cairn-standby.service", "standby.env"} {
		if entry := []byte(file + "\x00"); err != nil || !bytes.Contains(text, entry) || !bytes.Contains(rpm, entry) {
			t.Errorf("the archive or the rpm lacks %s: %v", file, err)
		}
	}
}

// checkChartAndImage reads the archive in Docker's format, under the tags that charts default to.
func checkChartAndImage(t *testing.T, chart, archive []byte) {
	z, err := gzip.NewReader(bytes.NewReader(chart))
	if err != nil {
		t.Fatal(err)
	}
	files, err := io.ReadAll(z)
	if err != nil || !bytes.Contains(files, []byte(`tag: "1.2.3"`)) {
		t.Errorf("the chart does not default to the release's image: %v", err)
	}
	if got := regexp.MustCompile(`(?m)^appVersion:.*`).FindAllString(string(files), -1); !slices.Equal(got, []string{`appVersion: "1.2.3"`}) {
		t.Errorf("the chart has %q, want only the image's tag", got)
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	for _, text := range []string{"cairn:1.2.3", "cairn:1.2.3-arm64", "cairn:latest"} {
		tag, err := name.NewTag(text)
		if err != nil {
			t.Fatal(err)
		}
		image, err := tarball.Image(open, &tag)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if layers, err := image.Layers(); err != nil || len(layers) != 2 {
			t.Errorf("%s has %d layers: %v", text, len(layers), err)
		}
	}
}

// makeAll builds every kind of package, using gofmt as a small stand-in binary.
func makeAll(t *testing.T) map[string][]byte {
	t.Helper()
	program, err := exec.LookPath("gofmt")
	if err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile(filepath.Join("..", "..", "cairn.conf"))
	if err != nil {
		t.Fatal(err)
	}
	r := release{root: filepath.Join("..", ".."), out: t.TempDir(), scratch: t.TempDir(), version: version{"v1.2.3", "1.2.3"}, time: time.Unix(1700000000, 0).UTC(), texts: texts{"cairn.conf": conf}}
	b := built{platform{"linux", "arm64"}, program}
	names, err1 := r.pack(b)
	image, err2 := r.image([]built{b})
	chart, err3 := r.chart()
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	made := map[string][]byte{}
	for _, name := range slices.Concat(names, image, []string{chart}) {
		if made[name], err = os.ReadFile(filepath.Join(r.out, name)); err != nil {
			t.Fatal(err)
		}
	}
	return made
}

func TestConfigurationPage(t *testing.T) {
	t.Parallel()
	page := string(configurationPage([]byte("# A comment.\n\n#### NETWORK ####\n\n# .5 is less\n# port 6379\n# a-b \"\\\"\n"), "1"))
	for _, want := range []string{"\n.SH NETWORK\n", "\n\\&.5 is less\n", "\na\\-b \"\\e\"\n", "\nport 6379\n"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
}

func TestSet(t *testing.T) {
	t.Parallel()
	got, err := set([]byte("# Where.\n# dir .\n# port 1\n"), "dir /x")
	if err != nil || string(got) != "# Where.\ndir /x\n# port 1\n" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := set([]byte("# dir .\n"), "logfile x"); err == nil {
		t.Error("set accepted a directive that is not in the file")
	}
}
