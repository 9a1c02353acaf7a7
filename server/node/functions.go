package node

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/script"
)

// Functions caches the compiled function libraries of the current store. They are compiled on
// demand, because they also arrive through replication, full syncs and restores.
type Functions struct {
	interpreters *script.Interpreters

	now  atomic.Pointer[compiled]
	next atomic.Pointer[script.Library] // see Precompile
	mu   sync.Mutex                     // serializes compilation
}

type compiled struct {
	from *[]byte // see engine.Store.Libraries
	set  *script.Set
}

var noFunctions = &script.Set{}

// Functions returns the store's current functions, compiling them if necessary. It returns an error
// if the stored libraries are unusable, because a caller that took them for absent would overwrite
// them.
func (n *Node) Functions() (*script.Set, error) {
	if set, ready := n.ReadyFunctions(); ready {
		return set, nil
	}
	f, from := &n.functions, n.Store.Libraries()
	f.mu.Lock()
	defer f.mu.Unlock()
	known := noFunctions
	if now := f.now.Load(); now != nil {
		known = now.set
	}
	set, err := n.compile(*from, known)
	if err != nil {
		// A wrapped error would be replaced by the reply for a bad payload.
		return nil, fmt.Errorf("the stored function libraries are unusable (%v); replace them with FUNCTION RESTORE and its policy FLUSH", err)
	}
	f.cache(from, set)
	return set, nil
}

func (f *Functions) cache(from *[]byte, set *script.Set) {
	f.now.Store(&compiled{from, set})
	f.interpreters.Retain(set)
}

// InterpreterBytes returns the memory of the libraries' idle interpreters.
func (n *Node) InterpreterBytes() int64 { return n.functions.interpreters.Bytes() }

var errFunctionsFull = errors.New("OOM the function libraries would exceed an eighth of maxmemory-clients; delete a library, or raise the limit")

// AdmitFunctions returns an error if libraries of this total size may not replace the current ones.
// A change that shrinks them is always allowed, because the current ones may have come from a node
// with more memory.
func (n *Node) AdmitFunctions(size int) error {
	if size <= n.Scripts.maxBytes() {
		return nil
	}
	if current, err := n.Functions(); err != nil || size > current.Bytes() {
		return errFunctionsFull
	}
	return nil
}

// ReadyFunctions is like Functions, for callers that cannot wait for compilation.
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

// Precompile compiles a library ahead of a call to Compile. It gives up if the library's code needs
// more memory than is immediately available.
func (n *Node) Precompile(code []byte) {
	var memory budget.Account
	memory.Open(n.ClientMemory)
	defer memory.Close()
	memory.Begin(budget.Retryable)
	if l, err := n.functions.interpreters.Compile(code, &memory); err == nil {
		n.functions.next.Store(l)
	}
}

// Compile compiles a library, or returns the result of Precompile for the same code. The memory
// that the library's code uses is charged to the account.
func (n *Node) Compile(code []byte, memory *budget.Account) (*script.Library, error) {
	if l := n.functions.next.Swap(nil); l != nil && bytes.Equal(l.Code, code) {
		return l, nil
	}
	return n.functions.interpreters.Compile(code, memory)
}

// InspectLibrary returns the name and the functions of a stored library. It has to run the
// library's code to find them. The functions must not be called.
func InspectLibrary(code []byte) (l *script.Library, err error) {
	// The library may have been loaded with another redis-version, and require it.
	for _, version := range []config.Version{config.Default().RedisVersion(), config.Redis88} {
		pool := script.NewInterpreters(nil, func() config.Version { return version })
		if l, err = pool.Recompile(code, noFunctions); err == nil {
			break
		}
	}
	return l, err
}

// CacheFunctions caches a set that has just been stored, so that Functions need not compile it
// again.
func (n *Node) CacheFunctions(set *script.Set) { n.functions.cache(n.Store.Libraries(), set) }

// compile compiles the stored libraries. It keeps the source of a library that fails to compile, as
// may happen on an older release.
func (n *Node) compile(libraries []byte, known *script.Set) (*script.Set, error) {
	codes, err := rdb.Libraries(libraries)
	if err != nil {
		return nil, err
	}
	list := make([]*script.Library, len(codes))
	for i, code := range codes {
		if list[i], err = n.functions.interpreters.Recompile(code, known); err != nil {
			n.Logger.Error("failed to compile function library; its functions are unavailable", "library", list[i].Name, "err", err)
		}
	}
	return script.NewSet(list)
}
