package auth

import (
	"fmt"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// checkRequirePass returns an error if a saved default user removes the login that requirepass
// demands.
func checkRequirePass(conf *config.Config, users *acl.Users) error {
	password := conf.RequirePass()
	switch {
	case password == "" || !users.Open():
		return nil
	case users.OverridesPassword(password):
		return fmt.Errorf("%[1]s is set, but the cluster-wide user default needs no password: start without %[1]s, and set the password with cairn cluster acl", passwordDirective(conf))
	}
	return conflict(conf)
}

func conflict(conf *config.Config) error {
	where := conf.ACLFile()
	for _, line := range conf.UserLines() {
		if len(line.Words) > 0 && line.Words[0] == acl.Default {
			where = line.Source
		}
	}
	return fmt.Errorf("%s is set, but 'user default' in %s needs no password: remove one of them, or give both the same password", passwordDirective(conf), where)
}

func passwordDirective(conf *config.Config) string {
	if conf.RequirePassFromFile() {
		return "requirepass-file"
	}
	return "requirepass"
}
