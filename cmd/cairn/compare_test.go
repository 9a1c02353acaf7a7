package main

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestCompare(t *testing.T) {
	testnode.Parallel(t)
	// Each side has its own CA, and requires a client certificate and a user.
	start := func(side string, commands ...string) (node *testnode.Node, url string, flags []string) {
		ca := testnode.NewAuthority(t)
		cert, key := ca.Issue(t, "localhost")
		port, err := testnode.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		node = testnode.StartCairn(t, "--tls-port", strconv.Itoa(port), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca.File)
		for _, command := range append(commands, "ACL SETUSER "+side+" on >secret ~* +@all", "SET same v") {
			if v, err := node.Do(strings.Fields(command)...); err != nil || v.IsError() {
				t.Fatalf("%s: %v %v", command, v, err)
			}
		}
		prefix := "--" + side + "-"
		return node, "rediss://localhost:" + strconv.Itoa(port), []string{
			prefix + "cacert", ca.File, prefix + "cert", cert, prefix + "cert-key", key, prefix + "user", side, prefix + "password", "secret",
		}
	}
	source, sourceURL, sourceFlags := start("source", "SET lost\xff v", "SET ttl v PXAT 4102444800000", "FT.CREATE idx SCHEMA t TEXT",
		"ACL SETUSER blind on >secret ~* +@all -ft._list")
	target, targetURL, targetFlags := start("target", "SET ttl v PXAT 4102444800500")
	plain := func(args ...string) []string {
		return append([]string{strconv.Itoa(source.Port), target.Addr(), "--settle=10ms"}, args...)
	}
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{plain(), exitFailure, `missing    db 0 "lost\xff": string only in the source`},
		{plain(), exitFailure, `missing    db 0 search index "idx": only in the source`},
		{plain("--ignore-indexes"), exitFailure, "1 different"},
		{plain("--source-user=blind", "--source-password=secret"), exitFailure, "pass --ignore-indexes"},
		{plain("--match=same", "--match=ttl"), exitOK, "compared 2 keys: no differences"},
		{plain("--match=ttl", "--ttl-tolerance=0s"), exitFailure, "1 different, 0 unverified"},
		{plain("--match=same", "--sample=1"), exitOK, "a sample of 1 key"},
		{plain("--match=typo*"), exitFailure, "no key matches"},
		{plain("--json"), exitFailure, `"key_base64":"bG9zdP8="`},
		{plain("--json", "--match=same"), exitOK, `{"equal":true,"complete":true,"sampled":false,"keys":1,`},
		{plain("--json", "--source-user=source", "--source-password=wrong"), exitFailure, `{"equal":false,"complete":false,`},
		{plain("--sample=0"), exitUsage, "--sample must be positive"},
		{plain("--target-cacert=ca.pem"), exitUsage, "need a rediss:// URL"},
		{[]string{"redis://source:secret@" + source.Addr(), target.Addr(), "--match=same"}, exitOK, "no differences"},
		{[]string{source.Addr(), "redis://" + source.Addr()}, exitFailure, "the same server"},
		{[]string{"nonsense", target.Addr()}, exitUsage, "source: invalid address"},
		{append(append([]string{sourceURL, targetURL, "--match=same"}, sourceFlags...), targetFlags...), exitOK, "no differences"},
		{append([]string{sourceURL, targetURL}, sourceFlags...), exitFailure, "certificate"},
	} {
		if got := cairn(t, test.code, append([]string{"compare"}, test.args...)...); !strings.Contains(got, test.want) {
			t.Errorf("cairn compare %q prints\n%s\nwant %q", test.args, got, test.want)
		}
	}
}
