package main

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// hideArguments removes secrets from the process list. The runtime's argument strings point into
// the memory that the kernel shows there, so os.Args gets copies before that is overwritten.
func hideArguments() {
	visible := slices.Clone(os.Args)
	for i, arg := range visible {
		os.Args[i] = strings.Clone(arg)
	}
	for i, masked := range maskArguments(os.Args[1:]) {
		if arg := visible[1+i]; masked != arg {
			copy(unsafe.Slice(unsafe.StringData(arg), len(arg)), masked)
		}
	}
}

// secretCommands are the words of a Redis command after which a password may follow.
var secretCommands = []string{"auth", "auth2", "setuser", "dryrun", "cairn.acl", "cairn.proxy", "sentinel"}

// secretLines are the directives whose arguments may include a secret, besides config.Secret.
var secretLines = []string{"user", "rename-command", "loadmodule"}

// maskArguments replaces each byte that may belong to a secret with an asterisk. It does not parse
// the command line, which may be invalid, and so it masks too much rather than too little.
func maskArguments(args []string) []string {
	server := len(args) > 0 && args[0] == "server"
	masked := make([]string, len(args))
	var maskNext, maskRest bool
	for i, arg := range args {
		flag := strings.HasPrefix(arg, "--")
		if server && flag && !maskNext {
			maskRest = false // the next directive starts
		}
		if maskNext || maskRest {
			masked[i], maskNext = mask(arg, 0, len(arg)), false
			continue
		}
		end := strings.IndexAny(arg, "= \t")
		if end < 0 {
			end = len(arg)
		}
		name := strings.ToLower(strings.TrimLeft(arg[:end], "-"))
		if server {
			maskRest = config.Secret(name) || flag && slices.Contains(secretLines, name)
		} else {
			maskRest = config.Secret(name) || !flag && slices.Contains(secretCommands, name)
		}
		if maskRest || flag && strings.HasSuffix(name, "password") {
			masked[i], maskNext = mask(arg, min(end+1, len(arg)), len(arg)), end == len(arg)
		} else {
			from, to := addressPassword(arg)
			masked[i] = mask(arg, from, to)
		}
	}
	return masked
}

func mask(s string, from, to int) string { return s[:from] + strings.Repeat("*", to-from) + s[to:] }

// loginInArgument matches the password of a URL, or of user:password@host:port. It extends to the
// last @, because a password may contain special characters that are not percent-encoded.
var loginInArgument = regexp.MustCompile(`(?s)://[^:/]*:(.+)@|^[^:/]*:([^/].*)@[^@]*:\d+$`)

// addressPassword returns the range of an argument that is the password in an address, if any.
func addressPassword(arg string) (from, to int) {
	switch m := loginInArgument.FindStringSubmatchIndex(arg); {
	case m == nil:
		return 0, 0
	case m[2] >= 0:
		return m[2], m[3]
	default:
		return m[4], m[5]
	}
}

// loginInText matches a URL in a message up to the end of its password.
var loginInText = regexp.MustCompile(`(://[^:/\s]*:)\S+@`)

// ruleInText matches the ACL rule in an error reply. Redis and older releases do not redact it.
var ruleInText = regexp.MustCompile(`(?s)(?:SETUSER modifier|acl selector starting at) '(.*)'(?:: [A-Z]|\.)`)

// redactError removes the passwords of URLs and of ACL rules from the error of a command line.
func redactError(text string, args []string) string {
	for _, arg := range args {
		// The message may have escaped the argument, or cleaned it as a path.
		if from, to := addressPassword(arg); from < to {
			password, quoted := arg[from:to], strconv.Quote(arg[from:to])
			for _, form := range []string{password, quoted[1 : len(quoted)-1]} {
				text = strings.ReplaceAll(text, ":"+form+"@", ":PASSWORD@")
			}
		}
	}
	if m := ruleInText.FindStringSubmatchIndex(text); m != nil && !strings.Contains(text, "(redacted") {
		text = text[:m[2]] + acl.Redact(text[m[2]:m[3]], "PASSWORD") + text[m[3]:]
	}
	// Other URLs come from the environment or from files.
	return loginInText.ReplaceAllStringFunc(text, func(url string) string {
		if url == "://user:password@" { // the syntax that messages recommend
			return url
		}
		return loginInText.ReplaceAllString(url, "${1}PASSWORD@")
	})
}
