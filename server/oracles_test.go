package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// A node starts with the ACL file that Redis 8 or Valkey saves for a user whose rules name every
// command and category of that server.
func TestACLFilesOfRedis8AndValkey(t *testing.T) {
	testnode.Parallel(t)
	for name, binary := range map[string]func(testing.TB) string{"redis8": testnode.Redis8, "valkey": testnode.Valkey} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			file := filepath.Join(t.TempDir(), "users.acl")
			if err := os.WriteFile(file, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			oracle := dial(t, testnode.Start(t, testnode.RedisOptions(binary(t), t.TempDir(), "--aclfile", file)).Addr())
			defer oracle.Close()
			must := func(args ...string) []string {
				t.Helper()
				v, err := oracle.Must(args...)
				if err != nil {
					t.Fatal(err)
				}
				return v.Strings()
			}
			rules := []string{"ACL", "SETUSER", "u", "on", ">secret", "%R~a*", "+@all"}
			for _, category := range must("ACL", "CAT") {
				rules = append(rules, "-@"+category)
			}
			for _, cmd := range must("COMMAND", "LIST") {
				rules = append(rules, "-"+cmd)
			}
			must(append(rules, "+get", "(~b +set)")...)
			must("ACL", "SAVE")

			c := start(t, setup{args: []string{"--aclfile", file}}).dial()
			expect(t, c, "AUTH u secret", "+OK")
			expect(t, c, "GET a1", "$null")
			expect(t, c, "SET b v", "+OK")
			expect(t, c, "DEL b", "-NOPERM User u has no permissions to run the 'del' command")
		})
	}
}
