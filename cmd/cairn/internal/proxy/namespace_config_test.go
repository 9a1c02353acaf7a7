package proxy

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestNamespaceHidesPasswords(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t, "--masterauth", "hush")
	p := fixture{nodes: []*testnode.Node{node}}.startNamespaces(t)
	connect(t, p.addr).play(`AUTH jobs x => OK; CONFIG GET masterauth => []; CONFIG GET primaryaut? timeout => [timeout 0]
		RESET => RESET; CONFIG GET masterauth => [masterauth hush]`)
}
