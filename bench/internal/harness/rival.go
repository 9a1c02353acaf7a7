package harness

import (
	"cmp"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/tools/testnode"
)

// Rival is a server that Cairn is compared with: Redis, a server with the same command line, or
// another build of Cairn.
type Rival struct {
	Name    string
	Program string
	IsCairn bool
}

// SameSpeed is the minimum throughput ratio to another build of Cairn.
const SameSpeed = 0.95

// FindRivals resolves a comma-separated list of programs. The empty list means redis-server.
func FindRivals(programs string) (rivals []Rival, err error) {
	for program := range strings.SplitSeq(programs, ",") {
		r, err := FindRival(program)
		if err != nil {
			return nil, err
		}
		rivals = append(rivals, r)
	}
	return rivals, nil
}

// FindRival identifies a program by its version output, which determines the command line to use.
func FindRival(program string) (Rival, error) {
	path, err := exec.LookPath(cmp.Or(program, "redis-server"))
	if err != nil {
		return Rival{}, err
	}
	if path, err = filepath.Abs(path); err != nil {
		return Rival{}, err
	}
	// redis-server treats "version" as the name of a missing configuration file and fails.
	if out, err := exec.Command(path, "version").Output(); err == nil && strings.HasPrefix(string(out), "cairn ") {
		name := strings.TrimSpace(string(out))
		if name == "cairn unknown" { // built without a version
			name = filepath.Base(path)
		}
		return Rival{Name: name, Program: path, IsCairn: true}, nil
	}
	out, err := exec.Command(path, "--version").Output()
	if err != nil {
		return Rival{}, fmt.Errorf("%s --version: %w", path, err)
	}
	return Rival{Name: serverName(string(out), filepath.Base(path)), Program: path}, nil
}

var versionLine = regexp.MustCompile(`^(\w+) (?:server v=|version )(\S+)`)

// serverName reads "Redis server v=7.0.15 sha=…" as "Redis 7.0.15".
func serverName(version, program string) string {
	if m := versionLine.FindStringSubmatch(version); m != nil {
		return strings.ToUpper(m[1][:1]) + m[1][1:] + " " + m[2]
	}
	return program
}

// Options returns the options for starting this server. args applies only to builds of Cairn.
func (r Rival) Options(dir, fsync string, args []string) testnode.Options {
	if r.IsCairn {
		return testnode.CairnOptions(r.Program, dir, append([]string{"--appendfsync", fsync}, args...)...)
	}
	if strings.HasPrefix(r.Name, "Kvrocks") {
		o := testnode.Options{Command: []string{r.Program}, Dir: dir}
		if fsync == "always" {
			o.Args = []string{"--rocksdb.write_options.sync", "yes"}
		}
		return o
	}
	return testnode.RedisOptions(r.Program, dir, "--appendfsync", fsync)
}

// Side is a server under test.
type Side struct {
	Name     string
	Node     *testnode.Node
	ConnArgs []string // see RedisBenchmark
}

// StartSides starts the rivals and then Cairn. After an error it returns those that are running.
func StartSides(o Options, binary string) (sides []*Side, err error) {
	for i, r := range append(slices.Clone(o.Rivals), Rival{Name: "cairn", Program: binary, IsCairn: true}) {
		s := &Side{Name: r.Name}
		described := r.Options(filepath.Join(o.Dir, fmt.Sprint("server", i)), o.Fsync(), o.Args)
		if o.TLS != nil {
			described.Args = append(described.Args, o.TLS.directives(i)...)
			s.ConnArgs = o.TLS.connArgs(i)
		}
		if s.Node, err = testnode.New(described); err == nil {
			err = s.Node.Start()
		}
		if err != nil {
			return sides, err
		}
		sides = append(sides, s)
	}
	return sides, nil
}
