package config

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// unprobed are the directives that CONFIG SET would apply to the machine or the test's connection.
var unprobed = regexp.MustCompile(`^(port|bind.*|dir|rdma-.*|tls-port|requirepass|oom-score-adj.*|watchdog-period|io-threads|maxclients|maxmemory.clients)$`)

// TestConfigFilesOfRedis8AndValkey checks that Cairn loads the configuration files that Redis 8 and
// Valkey write and accept. It covers every directive, including hidden ones and aliases, with each
// enum value and numeric bound that the server lists in its error messages.
func TestConfigFilesOfRedis8AndValkey(t *testing.T) {
	testnode.Parallel(t)
	for name, binary := range map[string]func(testing.TB) string{"redis8": testnode.Redis8, "valkey": testnode.Valkey} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			file := filepath.Join(t.TempDir(), "server.conf")
			if err := os.WriteFile(file, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			o := testnode.RedisOptions(binary(t), t.TempDir(), "--appendonly", "no")
			o.Command = append(o.Command, file)
			node := testnode.Start(t, o)
			conn, err := node.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			values := configOf(t, node)
			for _, d := range writtenDirectives(t, conn, file) {
				if v, err := conn.Must("CONFIG", "GET", d); err == nil && len(v.Elems) == 2 {
					values[d] = v.Elems[1].Text
				}
			}
			if len(values) < 220 {
				t.Fatalf("only %d directives", len(values))
			}
			for name, v := range values {
				for _, v := range append(acceptedValues(conn, name, v), v) {
					line := name + " " + quote(v)
					if _, _, err := LoadFrom("", strings.NewReader(line), nil); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
}

// writtenDirectives has the server write all directives, loads the file, and returns their names.
func writtenDirectives(t *testing.T, conn *wire.Conn, file string) (names []string) {
	t.Helper()
	if _, err := conn.Must("DEBUG", "CONFIG-REWRITE-FORCE-ALL"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Load(file, nil); err != nil {
		t.Error(err)
	}
	text, err := ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(line, " ")
		names = append(names, name)
	}
	return names
}

var validValues = regexp.MustCompile(`following: (.*)|between (\S+) and (\S+) inclusive|be '(yes)' or '(no)'`)

// acceptedValues returns the values that the server lists in its error for an invalid value, and
// that it accepts when they are set.
func acceptedValues(conn *wire.Conn, name, current string) (accepted []string) {
	if unprobed.MatchString(name) {
		return nil
	}
	reply, _ := conn.Do("CONFIG", "SET", name, "-99999999999999")
	if match := validValues.FindStringSubmatch(reply.Text); match != nil {
		for v := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(match[1:], " "), ",", "")) {
			if _, err := conn.Must("CONFIG", "SET", name, v); err == nil {
				accepted = append(accepted, v)
			}
		}
	}
	_, _ = conn.Do("CONFIG", "SET", name, current)
	return accepted
}

func TestOtherVersionsAtRunTime(t *testing.T) {
	t.Parallel()
	c := Default()
	if err := c.Set([][2]string{{"PrimaryUser", "ann"}, {"cluster-slot-stats-enabled", "cpu net"}}); err != nil {
		t.Fatal(err)
	}
	want := [][2]string{{"cluster-slot-stats-enabled", "cpu net"}, {"masteruser", "ann"}, {"primaryuser", "ann"}}
	if got := c.Get([]string{"primaryuser", "masterus*", "cluster-slot-*", "cluster-slot-stats-enabled"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRewriteCannotInjectLines(t *testing.T) {
	t.Parallel()
	c := Default()
	c.SetReplicaOf("host\nrequirepass\tforged\n#", 6379)
	text, _ := c.rewritten("") // an error is as good
	loaded, _, err := LoadFrom("", strings.NewReader(text), nil)
	if err != nil || loaded.RequirePass() != "" {
		t.Errorf("%v in\n%s", err, text)
	}
}
