// Package oracle names the servers that Cairn is compared with.
package oracle

import (
	"fmt"
	"strings"
)

// Oracle is one reference server or, combined with |, a set of them.
type Oracle uint8

// The reference servers.
const (
	Redis7 Oracle = 1 << iota // Redis 7.0
	Redis8                    // Redis 8.8
	Valkey                    // Valkey 9.1
)

// Any is the set of all reference servers.
const Any = Redis7 | Redis8 | Valkey

// All lists the reference servers.
var All = []Oracle{Redis7, Redis8, Valkey}

var names = map[Oracle]string{Redis7: "Redis 7.0", Redis8: "Redis 8.8", Valkey: "Valkey 9.1"}

// In reports whether o belongs to the set.
func (o Oracle) In(set Oracle) bool { return o&set != 0 }

// String returns the product and version of each server in the set.
func (o Oracle) String() string {
	var members []string
	for _, member := range All {
		if member.In(o) {
			members = append(members, names[member])
		}
	}
	return strings.Join(members, ", ")
}

// Identify returns the oracle that has these fields in INFO server. Other releases are rejected,
// because they differ in commands and replies.
func Identify(info map[string]string) (Oracle, error) {
	product := "Redis " + info["redis_version"]
	if version, ok := info["valkey_version"]; ok {
		product = "Valkey " + version
	}
	for _, o := range All {
		if strings.HasPrefix(product, names[o]+".") {
			return o, nil
		}
	}
	return 0, fmt.Errorf("%s is not a supported oracle (%v)", product, Any)
}
