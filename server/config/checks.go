package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// maxDatabases is the store's limit.
const maxDatabases = 128

func databaseCount(name, def string, f Flags) *Directive {
	return number(name, def, 1, maxInt, f).checked(func(v value) error {
		if v.num > maxDatabases {
			return fmt.Errorf("at most %d databases are supported: SELECT fails for the others", maxDatabases)
		}
		return nil
	}).orElse(strconv.Itoa(maxDatabases))
}

func checkFileName(msg string) func(value) error {
	return func(v value) error {
		if strings.ContainsRune(v.text, '/') || v.text == "" {
			return errors.New(msg)
		}
		return nil
	}
}

const maxHostname = 255

func hostname(v value) error {
	if len(v.text) > maxHostname {
		return message(fmt.Sprintf("Hostnames must be less than %d characters", maxHostname+1))
	}
	if strings.Trim(v.text, hostChars) != "" {
		return message("Hostnames may only contain alphanumeric characters, hyphens or dots")
	}
	return nil
}

const hostChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-."

// address rejects values that would corrupt the output of CLUSTER NODES, INFO or nodes.conf.
func address(v value) error {
	if !isValidHostText(v.text) {
		return errors.New("argument must be at most 255 printable ASCII characters, without spaces, commas or @")
	}
	return nil
}

// maxHostLabel is the length limit of a DNS name, and so of a Kubernetes node's name.
const maxHostLabel = 253

func hostLabel(v value) error {
	if len(v.text) > maxHostLabel || !isValidHostText(v.text) {
		return fmt.Errorf("argument must be at most %d printable ASCII characters, without spaces, commas or @", maxHostLabel)
	}
	return nil
}

func isValidHostText(host string) bool {
	return len(host) <= maxHostname && !strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' || r == '@' })
}

func nodename(v value) error {
	if len(v.text) > maxHostname {
		return message(fmt.Sprintf("Announced human node name must be less than %d characters", maxHostname+1))
	}
	for _, c := range []byte(v.text) {
		if c <= ' ' || c >= 0x7f || strings.IndexByte("!\"#$%&'()*+/:;<>?@[]{|}~,\\=`^", c) >= 0 {
			return message("Announced human node name contained invalid character")
		}
	}
	return nil
}

func sentinelName(v value) error {
	if strings.Trim(v.text, hostChars+"_") != "" {
		return errors.New("argument may only contain letters, digits, hyphens, underscores and dots")
	}
	return nil
}
