package proxy

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
	"unique"
)

// A node that denies a command or a transaction runs none of it. Before the proxy splits a write, it
// therefore lets a node check the permissions for all of it.

const (
	// unrestrictedFor is how long a session relies on a node's answer that a command is allowed for
	// all keys. If the user's rules change meanwhile, a write can be applied in part, and its error
	// says so.
	unrestrictedFor = time.Second
	// maxCheckedArg exceeds the length of the options and counts that determine key positions.
	maxCheckedArg = 64
)

// unrestricted lists the commands that need no check, which would interrupt a pipeline.
type unrestricted struct {
	identity unique.Handle[string]
	until    time.Duration // a clock value
	routes   []*route
}

func (s *session) isUnrestricted(r *route) bool {
	u := &s.unrestricted
	return u.identity == s.identity() && clock() < u.until && slices.Contains(u.routes, r)
}

// checkWhole returns the error with which the owner of a slot would deny any of the requests.
func (s *session) checkWhole(slot int, q queue) error {
	if !slices.ContainsFunc(q.routes, func(r *route) bool { return !s.isUnrestricted(r) }) {
		return nil
	}
	if err := s.runRound(); err != nil {
		return err
	}
	request, asked := words("CAIRN.PROXY", "CHECK"), clock()
	for i, r := range q.routes {
		if !s.scratch.reserve(len(q.requests[i]) * argBytes) {
			return errMemory
		}
		request = appendWithoutValues(request, r, q.requests[i])
	}
	v, err := s.fetchOK(&op{args: request, slot: slot})
	if err == nil && v.int() == 1 {
		u := &s.unrestricted
		if u.identity != s.identity() || asked >= u.until {
			*u = unrestricted{identity: s.identity(), until: asked + unrestrictedFor}
		}
		for _, r := range q.routes {
			if !slices.Contains(u.routes, r) {
				u.routes = append(u.routes, r)
			}
		}
	}
	return unlessUnknown(err)
}

// appendWithoutValues appends the number of a request's arguments, and the arguments. Long ones are
// empty, unless they are keys.
func appendWithoutValues(dst [][]byte, r *route, args [][]byte) [][]byte {
	dst = append(dst, strconv.AppendInt(nil, int64(len(args)), 10))
	first := len(dst)
	for _, arg := range args {
		if len(arg) > maxCheckedArg {
			arg = nil
		}
		dst = append(dst, arg)
	}
	keys, _ := r.KeysOf(nil, args)
	for _, i := range keys {
		dst[first+i] = args[i]
	}
	return dst
}

// unlessUnknown drops the error of a node that lacks a subcommand of CAIRN.PROXY, as during a
// rolling upgrade from 1.0.0-rc.1.
func unlessUnknown(err error) error {
	if isReplyError(err) && strings.HasPrefix(err.Error(), "ERR unknown subcommand") {
		return nil
	}
	return err
}

// partlyApplied returns the error for a split write of which some parts have run. It never has the
// code NOPERM, which implies that nothing has.
func partlyApplied(cause error) error {
	text := cause.Error()
	if errorCode(text) == "NOPERM" {
		text = "ERR " + text
	}
	return replyError(text + " (the write was applied to some of its keys)")
}

// protectNamespaces keeps the flushes of a client without a namespace from removing those of others.
func (s *session) protectNamespaces(l *link) error {
	if len(s.namespaces) == 0 {
		return nil
	}
	request := words("CAIRN.PROXY", "PROTECT")
	for _, n := range s.namespaces {
		request = append(request, n.prefix)
	}
	l.send(request)
	text, err := l.status()
	if err != nil || text == "" || unlessUnknown(replyError(text)) == nil {
		return err
	}
	return errors.New(text)
}
