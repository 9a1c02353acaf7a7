package main

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/tools/testnode"
)

func testParser(t *testing.T, cli *commandLine) *kong.Kong {
	t.Helper()
	parser, err := newParser(cli, &output{stdout: io.Discard, stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

// modelValue is a flag or positional argument, with the words that select its command.
type modelValue struct {
	*kong.Value
	words  []string
	parser *kong.Kong // shared by all values, because building one is slow
}

func modelValues(parser *kong.Kong, n *kong.Node, words []string) (all []modelValue) {
	for _, v := range n.Values() {
		if !v.IsBool() {
			all = append(all, modelValue{v, words, parser})
		}
	}
	for _, child := range n.Children {
		all = append(all, modelValues(parser, child, append(slices.Clone(words), child.Name))...)
	}
	return all
}

// decode returns the result of decoding the texts as occurrences of v. It runs no command.
func (v modelValue) decode(t *testing.T, texts ...string) (reflect.Value, error) {
	args := slices.Clone(v.words)
	if v.Flag == nil {
		for range v.Position {
			args = append(args, "earlier")
		}
	}
	for _, text := range texts {
		if v.Flag != nil {
			args = append(args, "--"+v.Name)
		}
		args = append(args, text)
	}
	_ = kong.Visit(v.parser.Model, func(node kong.Visitable, next kong.Next) error {
		if value, ok := node.(*kong.Value); ok {
			if m, ok := value.Mapper.(*strictMapper); ok {
				m.previous = nil // it belongs to an earlier command line
			}
		}
		return next(nil)
	})
	ctx, err := kong.Trace(v.parser, args)
	if err != nil {
		t.Fatal(err)
	}
	if ctx.Error != nil {
		return reflect.Value{}, ctx.Error
	}
	for _, p := range slices.Backward(ctx.Path) {
		if p.Flag != nil || p.Positional != nil {
			return reflect.Indirect(ctx.Value(p)), nil
		}
	}
	t.Fatalf("%q sets no value", args)
	return reflect.Value{}, nil
}

// samples returns two different texts that v accepts.
func (v modelValue) samples(t *testing.T) [2]string {
	for _, pair := range [][2]string{{"1", "2"}, {"1s", "2s"}, {"a=b", "c=d"}} {
		if _, err := v.decode(t, pair[0]); err == nil {
			return pair
		}
	}
	t.Fatal("this type needs a pair of sample values")
	return [2]string{}
}

// TestEveryValueIsStrict walks the command-line model, so it also covers flags added later.
func TestEveryValueIsStrict(t *testing.T) {
	t.Parallel()
	// These flags accept an empty value, because it cannot widen the scope of an operation. The
	// empty string is a valid key, and a valid value of some directives.
	mayBeEmpty := []string{"user", "cacert", "cert", "cert-key", "identity", "key", "name-value", "request"}
	parser := testParser(t, new(commandLine))
	values := modelValues(parser, parser.Model.Node, nil)
	if len(values) < 50 {
		t.Fatalf("found only %d values", len(values))
	}
	for _, v := range values {
		t.Run(strings.Join(append(slices.Clone(v.words), v.Name), " "), func(t *testing.T) {
			isTemplate := v.Flag != nil && v.Flag.PlaceHolder == "TEMPLATE" // load --key
			allowed := slices.Contains(mayBeEmpty, v.Name) && !isTemplate || strings.HasSuffix(v.Name, "password")
			if _, err := v.decode(t, ""); (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), v.Name) {
				t.Errorf("empty value: %v; want it accepted: %v", err, allowed)
			}
			pair := v.samples(t)
			switch got, err := v.decode(t, pair[:]...); {
			case v.IsSlice() && (err != nil || got.Len() != 2):
				t.Errorf("two items: got %v, %v", got, err)
			case !v.IsSlice() && v.Flag != nil && err == nil:
				t.Errorf("two different values were accepted as %v", got)
			}
			if _, err := v.decode(t, pair[0], pair[0]); err != nil && v.Flag != nil {
				t.Errorf("the same value twice: %v", err)
			}
			const binary = "/a\xff\xfe\\b\n"
			got, err := v.decode(t, binary)
			if err == nil && got.Kind() == reflect.Slice {
				got = got.Index(0)
			}
			isText := slices.Contains([]string{"string", "[]string"}, v.Target.Type().String())
			if isText && err != nil || err == nil && got.String() != binary {
				t.Errorf("invalid UTF-8: got %q, %v", got, err)
			}
			if (v.Name == "key" || v.Name == "match") && v.IsSlice() && v.Tag.Sep != -1 {
				t.Error(`key names and patterns can contain commas; add sep:"none"`)
			}
		})
	}
}

func TestListsAndNumbers(t *testing.T) {
	testnode.Parallel(t)
	withComma := filepath.Join(t.TempDir(), "a,b.key")
	if err := os.WriteFile(withComma, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	parse := func(args ...string) (*commandLine, error) {
		cli := new(commandLine)
		_, err := testParser(t, cli).Parse(args)
		return cli, err
	}
	cli, err := parse("restore", "url", "--identity", withComma, "--identity", `/x,/y\,z,`, "--identity", "",
		"--key", `a,b\,c`, "--key", "", "--key=-1")
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{withComma, "/x", "/y,z"}; !slices.Equal(cli.Restore.Identity, want) {
		t.Errorf("--identity: got %q, want %q", cli.Restore.Identity, want)
	}
	if want := []string{`a,b\,c`, "", "-1"}; !slices.Equal(cli.Restore.Key, want) {
		t.Errorf("--key: got %q, want %q", cli.Restore.Key, want)
	}
	cli, err = parse("cluster", "status", "--port", "07000")
	if s := cli.Cluster.Status; err != nil || s.Port != 7000 || s.Timeout != 2*time.Second {
		t.Errorf("got %+v, %v", s, err)
	}
	for _, args := range [][]string{
		{"cluster", "rebalance", "a:1", "--drain", ","},
		{"cluster", "status", "a:1", ""},
		{"restore", "url", "--key", "--replace"},
		{"restore", "url", "--at="},
	} {
		if _, err := parse(args...); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
	if _, _, err := loadConfig([]string{"", "--port", "1"}, nil); err == nil {
		t.Error("cairn server accepted an empty file name")
	}
}

func TestValuesFromEnvironment(t *testing.T) {
	t.Setenv("CAIRN_CERT", "")
	t.Setenv("CAIRN_PASSWORD", "p\xe4ss")
	for want, args := range map[string][]string{"p\xe4ss": nil, "flag": {"--password", "flag"}, "": {"--password", ""}} {
		cli := new(commandLine)
		_, err := testParser(t, cli).Parse(append([]string{"ping"}, args...))
		if err != nil || cli.Ping.Password != want || cli.Access.Cert != "" {
			t.Errorf("%q: password %q, certificate %q, %v", args, cli.Ping.Password, cli.Access.Cert, err)
		}
	}
}

func TestFlagWithinAList(t *testing.T) {
	testnode.Parallel(t)
	if got := cairn(t, exitUsage, "load", "a.csv", "--dry-run", "b.csv"); !strings.Contains(got, "before the flags") {
		t.Errorf("got %q", got)
	}
}
