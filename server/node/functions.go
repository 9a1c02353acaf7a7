package node

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/script"
)

// Functions are the functions of the store in use, compiled when somebody asks for them: they come
// by replication, full syncs and restores, too.
type Functions struct {
	now  atomic.Pointer[compiled]
	next atomic.Pointer[script.Library] // see Precompile
	mu   sync.Mutex                     // one compiles
}

type compiled struct {
	from *[]byte // see engine.Store.Libraries
	set  *script.Set
}

var noFunctions = &script.Set{}

// Functions returns those that the store has now.
func (n *Node) Functions() *script.Set {
	if set, ready := n.ReadyFunctions(); ready {
		return set
	}
	f, from := &n.functions, n.Store.Libraries()
	f.mu.Lock()
	defer f.mu.Unlock()
	known := noFunctions
	if now := f.now.Load(); now != nil {
		known = now.set
	}
	set := n.compile(*from, known)
	f.now.Store(&compiled{from, set})
	return set
}

// ReadyFunctions is Functions for callers that can't wait while something is compiled.
func (n *Node) ReadyFunctions() (set *script.Set, ready bool) {
	from := n.Store.Libraries()
	if from == nil {
		return noFunctions, true
	}
	if now := n.functions.now.Load(); now != nil && now.from == from {
		return now.set, true
	}
	return nil, false
}

// Precompile compiles a library that Compile will be asked for.
func (n *Node) Precompile(code []byte) {
	if l, err := script.CompileLibrary(code); err == nil {
		n.functions.next.Store(l)
	}
}

// Compile returns a library, or why it can't be loaded.
func (n *Node) Compile(code []byte) (*script.Library, error) {
	if l := n.functions.next.Swap(nil); l != nil && bytes.Equal(l.Code, code) {
		return l, nil
	}
	return script.CompileLibrary(code)
}

// KeepFunctions spares the next caller of Functions from compiling the set that has just been
// stored.
func (n *Node) KeepFunctions(set *script.Set) {
	n.functions.now.Store(&compiled{n.Store.Libraries(), set})
}

// compile keeps the code of what does not compile, as with a release that knows less.
func (n *Node) compile(libraries []byte, known *script.Set) *script.Set {
	codes, err := rdb.Libraries(libraries)
	if err != nil {
		n.Logger.Error("the libraries of functions can't be read", "err", err)
		return noFunctions
	}
	list := make([]*script.Library, len(codes))
	for i, code := range codes {
		if list[i], err = known.Compiled(code); err != nil {
			n.Logger.Error("a library's functions can't be called", "library", list[i].Name, "err", err)
		}
	}
	set, err := script.NewSet(list)
	if err != nil {
		n.Logger.Error("the libraries of functions don't fit together", "err", err)
		return noFunctions
	}
	return set
}
