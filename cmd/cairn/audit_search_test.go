package main

import (
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestDeniedSearchesAreAudited(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "audit.json")
	n := testnode.StartCairn(t, "--audit-file", file, "--audit-classes", "denied")
	reply(t, n, "default", "any", "FT.CREATE", "i", "PREFIX", "1", "b", "SCHEMA", "f", "TAG")
	reply(t, n, "default", "any", "ACL", "SETUSER", "ann", "on", ">hush", "~a*", "+@all")
	reply(t, n, "ann", "hush", "FT.SEARCH", "i", "hush")
	reply(t, n, "ann", "hush", "FT.AGGREGATE", "i", "hush")
	reply(t, n, "ann", "hush", "FT.DROPINDEX", "i", "DD")
	reply(t, n, "ann", "hush", "EVAL", "return redis.pcall('GET', 'b')", "0")
	expectAudit(t, n, file, "denied ann ft.search [i (redacted)] denied key", "denied ann ft.aggregate [i (redacted)] denied key",
		"denied ann ft.dropindex [i DD] denied key", "denied ann get [b] denied key b")
}
