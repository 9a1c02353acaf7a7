package command

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/types"
)

// KeySpec locates a command's keys. It corresponds to a key specification of COMMAND.
type KeySpec struct {
	Flags []string // "RW", "ACCESS", "UPDATE", …
	Notes string
	// The search starts at BeginIndex if it is positive, or else after BeginKeyword, which is
	// searched for from StartFrom.
	BeginIndex   int
	BeginKeyword string
	StartFrom    int
	// A range of keys is described by LastKey (relative; -1 is the last argument), Step and Limit.
	// If ByKeyNum is set, KeyNumIdx and FirstKey are used instead.
	LastKey, Step, Limit int
	ByKeyNum             bool
	KeyNumIdx, FirstKey  int
}

// KeysOf appends the indexes of args that are keys.
func (c *Command) KeysOf(dst []int, args [][]byte) ([]int, error) {
	if at := c.soleKey; at > 0 && at < len(args) { // most commands have one key
		return append(dst, at), nil
	}
	if c.GetKeys != nil {
		idx, err := c.GetKeys(args)
		return append(dst, idx...), err
	}
	for i := range c.Keys {
		var err error
		if dst, err = c.Keys[i].find(dst, args); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// find appends the indexes that one key specification selects (Redis: getKeysUsingKeySpecs).
func (k *KeySpec) find(dst []int, args [][]byte) ([]int, error) {
	first := k.begin(args)
	if first <= 0 || first >= len(args) {
		return dst, nil
	}
	if k.ByKeyNum {
		return k.findByCount(dst, args, first)
	}
	last, step := first+k.LastKey, max(k.Step, 1)
	if k.LastKey < 0 {
		last = len(args) + k.LastKey
		if k.LastKey == -1 && k.Limit > 1 {
			last = first + (len(args)-first)/k.Limit + k.LastKey
		}
	}
	if last >= len(args) {
		return dst, ErrBadKeys
	}
	for i := first; i <= last; i += step {
		dst = append(dst, i)
	}
	return dst, nil
}

func (k *KeySpec) findByCount(dst []int, args [][]byte, first int) ([]int, error) {
	at := first + k.KeyNumIdx
	if at >= len(args) {
		return dst, ErrBadKeys
	}
	n, ok := types.ParseInt(args[at])
	first, step := first+k.FirstKey, max(k.Step, 1)
	if !ok || n < 0 || n > int64(len(args)) || first+(int(n)-1)*step >= len(args) {
		return dst, ErrBadKeys
	}
	for i := range int(n) {
		dst = append(dst, first+i*step)
	}
	return dst, nil
}

// begin returns the argument index at which the specification starts, or 0.
func (k *KeySpec) begin(args [][]byte) int {
	if k.BeginKeyword == "" {
		return k.BeginIndex
	}
	start, end, step := k.StartFrom, len(args)-1, 1
	if start < 0 {
		start, end, step = len(args)+start, 0, -1
	}
	for i := start; i > 0 && i != end+step && i < len(args); i += step {
		if bytes.EqualFold(args[i], []byte(k.BeginKeyword)) {
			return i + 1
		}
	}
	return 0
}

// NotKey flags arguments that are not keys, but by which clients route requests.
const NotKey = "not_key"

// KeyUse is a key of a request and how it is used.
type KeyUse struct {
	Index int
	Flags []string
}

// ErrBadKeys means that the keys of a malformed request cannot be determined.
var ErrBadKeys = errors.New("invalid arguments specified for command")

// KeyUses finds the keys from the key specifications. If those miss a key, it falls back to
// GetKeys, as dispatch does (Redis: getKeysFromCommandWithSpecs).
func (c *Command) KeyUses(request [][]byte) (keys []KeyUse, err error) {
	keys, ok := c.specifiedKeys(request)
	switch {
	case ok && c.GetKeys == nil:
		return keys, nil
	case c.GetKeys == nil:
		return nil, ErrBadKeys
	}
	idx, err := c.GetKeys(request)
	unspecified := func(at int) bool {
		return !slices.ContainsFunc(keys, func(k KeyUse) bool { return k.Index == at })
	}
	// Equal lists need no search, which would be quadratic.
	same := slices.EqualFunc(keys, idx, func(k KeyUse, at int) bool { return k.Index == at })
	if ok && (same || !slices.ContainsFunc(idx, unspecified)) {
		return keys, nil
	}
	keys = keys[:0]
	for n, i := range idx {
		spec := c.Keys[0]
		if n > 0 {
			spec = c.Keys[len(c.Keys)-1]
		}
		keys = append(keys, KeyUse{i, slices.DeleteFunc(slices.Clone(spec.Flags), func(f string) bool { return f == incompleteSpec })})
	}
	return keys, err
}

// incompleteSpec is the flag of a specification that may miss keys.
const incompleteSpec = "incomplete"

func (c *Command) specifiedKeys(request [][]byte) (keys []KeyUse, ok bool) {
	for i := range c.Keys {
		spec := &c.Keys[i]
		if spec.BeginKeyword != "" && spec.begin(request) == 0 {
			continue
		}
		idx, err := spec.find(nil, request)
		// Some specifications may match no key, such as the one for PFMERGE's sources.
		optional := c.Flags&NoMandatoryKeys != 0 || i > 0 && spec.BeginIndex > 0 && !spec.ByKeyNum
		if err != nil || len(idx) == 0 && !optional || slices.Contains(spec.Flags, incompleteSpec) {
			return keys, false
		}
		for _, at := range idx {
			keys = append(keys, KeyUse{at, spec.Flags})
		}
	}
	return keys, true
}
