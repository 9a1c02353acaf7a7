package keytool

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

// find returns a prefix of the tree, or an empty one.
func find(p *Prefix, prefix string) *Prefix {
	if p.Prefix == prefix {
		return p
	}
	for _, c := range p.Children {
		if strings.HasPrefix(prefix, c.Prefix) {
			return find(c, prefix)
		}
	}
	return new(Prefix)
}

func TestTreeMergesIDsInBoundedMemory(t *testing.T) {
	t.Parallel()
	tr := newTree(":")
	tr.maxNodes = 200
	add := func(prefix string, bytes float64) {
		tr.add(group{prefix: prefix, keys: 1, bytes: bytes}, weight{keys: 1, bytes: 1, expansion: 1, replicate: certain})
		if tr.nodes > tr.maxNodes {
			t.Fatalf("the tree has %d nodes", tr.nodes)
		}
	}
	for i := range 5000 {
		add(fmt.Sprintf("user:%d:posts:", i), 10)
		if i%10 == 0 {
			add("user:admin:log:", 10)
		}
	}
	add("user:4000:video:", 1e6) // its first key has been merged by now
	root := tr.report("", 10)
	if user := find(root, "user:"); user.Keys != 5501 || user.KeysMargin != 0 || len(user.Children) != 3 {
		t.Errorf("user: is %+v", user)
	}
	if p := find(root, "user:admin:log:"); p.Keys != 500 || p.KeysMargin != 0 || p.Pattern != "user:admin:log:*" {
		t.Errorf("the frequent prefix is %+v", p)
	}
	if p := find(root, "user:4000:"); p.Bytes != 1e6 || p.BytesMargin < 10 {
		t.Errorf("the late prefix is %+v", p)
	}
	if p := find(root, "user:*:posts:"); p.Keys != 5000 || !p.Merged || p.Pattern != "" {
		t.Errorf("the IDs are %+v", p)
	}
}

func TestPatterns(t *testing.T) {
	t.Parallel()
	for pattern, key := range map[string]string{
		"a{t}*": "t", `\{t\}?`: "t", "plain": "plain", `a\*`: "a*",
		"": "", "a*": "", "{t*}": "", "*{t}": "", "{}{t}*": "", "?{t}": "", "[{]t}": "",
	} {
		if slot, ok := OnlySlot(pattern); ok != (key != "") || ok && slot != keys.Slot([]byte(key)) {
			t.Errorf("OnlySlot(%q) = %d, %v", pattern, slot, ok)
		}
	}
	for pattern, want := range map[string]bool{"*": true, "**": true, "?*": true, "": false, "?": false, `\*`: false, "a*": false} {
		if MatchesAll(pattern) != want {
			t.Errorf("MatchesAll(%q) = %v", pattern, !want)
		}
	}
	if got := Show("a\x1b[2J\t\xff"); got != `"a\x1b[2J\t\xff"` {
		t.Errorf("Show returned %s", got)
	}
}
