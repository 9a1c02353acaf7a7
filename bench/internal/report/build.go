package report

import (
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/cairndb/cairn/bench/internal/harness"
)

// build identifies the measured binary.
type build struct {
	Version  string `json:"version"`
	SHA256   string `json:"sha256"`
	Go       string `json:"go"`
	Settings string `json:"settings"`
}

// buildRelease compiles the checkout as tools/packages does. It does not embed the commit, so that
// a report can resume after a commit that leaves the program unchanged.
func buildRelease(ctx context.Context, root, binary string) error {
	harness.Progress("building %s with profile-guided optimization", binary)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-pgo=auto", "-ldflags", "-s -w", "-o", binary, "./cmd/cairn")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOAMD64=v1", "GOARM64=v8.0")
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go build: %w", err)
	}
	return nil
}

// checkCommitted returns an error if HEAD does not describe the code under root.
func checkCommitted(root string) error {
	changes, err := output("git", "-C", root, "status", "--porcelain", "-uall", "--", ":!*.md", ":!docs", ":!"+resultsPath)
	if err == nil && changes != "" {
		err = fmt.Errorf("commit these changes first, because the results name a commit:\n%s", changes)
	}
	return err
}

func describeBuild(binary string) (build, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return build{}, err
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return build{}, err
	}
	var settings []string
	for _, s := range info.Settings {
		settings = append(settings, s.Key+"="+s.Value)
	}
	version, err := output(binary, "version")
	return build{
		Version: strings.TrimPrefix(version, "cairn "), SHA256: fmt.Sprintf("%x", sha256.Sum256(program)),
		Go: info.GoVersion, Settings: strings.Join(settings, " "),
	}, err
}

// describePeers returns the versions of all other programs that the report runs.
func describePeers(programs map[string]string) (map[string]string, error) {
	peers := map[string]string{}
	var errs []error
	for _, p := range []struct{ name, program, prefix, remedy string }{
		{"Kvrocks", programs["KVROCKS"], "kvrocks version ", "set KVROCKS to its path"},
		{"Redis", programs["REDIS8"], "Redis server v=", "set REDIS8 to its path"},
		{"Valkey", programs["VALKEY"], "Valkey server v=", "set VALKEY to its path"},
		{"twemproxy", "nutcracker", "nutcracker-", "install nutcracker"},
		{"redis-benchmark", "redis-benchmark", "redis-benchmark ", "install redis-tools"},
		{"redis-cli", "redis-cli", "redis-cli ", "install redis-tools"},
	} {
		out, err := output(p.program, "--version")
		m := regexp.MustCompile(p.prefix + `(\S+)`).FindStringSubmatch(out)
		if err == nil && m == nil {
			err = fmt.Errorf("%s is %q", p.program, out)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the report needs %s; %s (%w)", p.name, p.remedy, err))
			continue
		}
		peers[strings.ToLower(p.name)] = p.name + " " + m[1]
	}
	return peers, errors.Join(errs...)
}

func output(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil && text != "" {
		err = fmt.Errorf("%s: %w: %s", program, err, text)
	}
	return text, err
}
