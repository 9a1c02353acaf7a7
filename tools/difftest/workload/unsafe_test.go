package workload

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/difftest/oracle"
)

func TestMutationsThatCannotBeCompared(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]bool{
		"XADD {a}xf 99999999999999-0 12 v": false,
		"XADD {a}xf 12 99999999999999-0 v": true, // later IDs would come from the clock
		"XADD xf nomkstream * f v":         false,
		"XADD xf * nomkstream f v":         true,
		"XADD xf":                          false,
		"XADD x0 NOMKSTREAM * f v":         true,
		"XADD x0 12 f v":                   false,

		"VRANDMEMBER v -9223372036854775808": true,
		"VRANDMEMBER v -1":                   false,
		"COMMAND GETKEYS ZUNION 1e400 a b":   true,
		"COMMAND GETKEYS ZUNION 1 a b":       false,
		"GEORADIUS g 1 1 1 store m d":        true,
		"GEORADIUS g 1 1 1 m store d":        false,

		"CONFIG SET zset-max-listpack-value 128 zset-max-listpack-entries 2":  true,
		"CONFIG SET zset-max-listpack-entries 128 zset-max-listpack-value 64": false,

		"CONFIG SET set-max-listpack-value 1kb": true,
		"CONFIG SET set-max-listpack-value 8":   false,

		"VSIM v VALUES 2 1 99999999999999999999":         true,
		"VSIM v VALUES 2 1 9223372036854775808":          false,
		"VSIM v VALUES 2 1 1e400":                        false,
		"VSIM v VALUES 2 1 1 COUNT 99999999999999999999": false,
		"VSIM v VALUES 99999999999999999999 1 1":         false,
		"vadd v REDUCE 1 values 2 -1e20 1 e":             true,
		"VADD v FP32 zzzzzzzz e":                         true,
		"VADD v FP32 99999999 e":                         false,
		"VADD v FP32":                                    false,
	} {
		args := strings.Fields(request)
		if got := unsafeCommand(args) || hitsBug(oracle.Redis8, args); got != want {
			t.Errorf("%s: got %v, want %v", request, got, want)
		}
	}
}

func TestValkeyGetsNoMSetExAcrossSlots(t *testing.T) {
	t.Parallel()
	g := New(Options{Seed: 1, Oracle: oracle.Valkey, Families: []string{"strings"}, Tags: []string{"a"}})
	for range 20_000 {
		args := g.command()
		if !strings.EqualFold(args[0], "msetex") || len(args) < 6 || args[1] != "2" {
			continue
		}
		if !strings.HasPrefix(args[2], "{a}") || !strings.HasPrefix(args[4], "{a}") {
			t.Fatalf("generated %q", args)
		}
	}
}

func TestKeysThatValkeyTakesForOptions(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]bool{
		"HSETEX NX EX 9 FIELDS 1 f v":   true,
		"HSETEX h NX EX 9 FIELDS 1 f v": false,
		"HSETEX":                        false,
	} {
		if got := hitsBug(oracle.Valkey, strings.Fields(request)); got != want {
			t.Errorf("%s: got %v, want %v", request, got, want)
		}
	}
}

func TestEmptyAttributesAreNotAdded(t *testing.T) {
	t.Parallel()
	for attributes, want := range map[string]bool{"": true, "{}": false} {
		if got := unsafeCommand([]string{"VADD", "v", "VALUES", "1", "1", "e", "setattr", attributes}); got != want {
			t.Errorf("%q: got %v, want %v", attributes, got, want)
		}
	}
}

func TestKeysStayInTheirPools(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		before, after string
		want          bool
	}{
		{"ARSET a 0 x", "ARSET nan 0 x", true},
		{"ARSET a 0 x", "ARSET a nan x", false},
		{"ARSET a 0 x", "ARSET", false},
		{"vadd v FP32 x e", "vadd e FP32 x v", true},
		{"SORT sz", "SORT 0x10", true},
		{"GEORADIUS g 1 1 1 m STOREDIST o", "GEORADIUS g 1 1 1 m STOREDIST nan", true},
		{"GEORADIUS g 1 1 1 m STOREDIST o", "GEORADIUS g 1 1 nan m STOREDIST o", false},
		{"GEOSEARCHSTORE o g STOREDIST", "GEOSEARCHSTORE nan g STOREDIST", true},
		{"SET k v", "SET nan v", false},
	} {
		if got := leavesKeyPool(strings.Fields(c.before), strings.Fields(c.after)); got != c.want {
			t.Errorf("%s to %s: got %v, want %v", c.before, c.after, got, c.want)
		}
	}
}

func TestNumbersThatRedis7FormatsDifferently(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]bool{
		"EVAL tonumber(ARGV[1]) 0 -0":                  true,
		"EVAL tonumber(ARGV[1]) 0 9223372036854775807": true,
		"EVAL tonumber(ARGV[1]) 0 0":                   false,
		"EVAL ARGV[1] 0 -0":                            false,
	} {
		if got := hitsBug(oracle.Redis7, strings.Fields(request)); got != want {
			t.Errorf("%s: got %v, want %v", request, got, want)
		}
	}
}
