package examplecmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

// TestGenericCommands checks that the generic key commands work on a new type as soon as its family
// is added to the list of families.
func TestGenericCommands(t *testing.T) {
	t.Parallel()
	table := command.NewTable(append(handlers.Families(), Commands())...)
	c := commandtest.Connect(t, commandtest.StartNode(t, table, "--enable-debug-command", "yes"))
	for _, step := range [][2]string{
		{"TALLY.ADD a x 2", "2"},
		{"TALLY.ADD a x 3", "5"},
		{"TALLY.ADD a y 9223372036854775807", "ERR the total of the tally would overflow"},
		{"SET s v", "OK"},
		{"TALLY.GET s x", "WRONGTYPE"},
		{"GET a", "WRONGTYPE"},
		{"TYPE a", "tally"},
		{"OBJECT ENCODING a", "raw"},
		{"COPY a b", "1"},
		{"RENAME b c", "OK"},
		{"TALLY.GET c x", "5"},
		{"DEL c", "1"},
		{"ACL SETUSER u on nopass allkeys +@tally", "OK"},
		{"ACL DRYRUN u TALLY.GET a x", "OK"},
	} {
		if got := c.Do(strings.Fields(step[0])...).String(); !strings.Contains(got, step[1]) {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
	if got := c.Do("SCAN", "0", "COUNT", "100000", "TYPE", "tally").Elems[1].Strings(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("SCAN TYPE returned %q", got)
	}
	if c.Do("MEMORY", "USAGE", "a").Int() <= 0 {
		t.Error("MEMORY USAGE is not positive")
	}
	if all := c.Do("ACL", "CAT").Strings(); !slices.Contains(all, "tally") {
		t.Errorf("ACL CAT returned %q", all)
	}
	if err := c.Do("RESTORE", "restored", "0", c.Do("DUMP", "a").Text).Err(); err != nil {
		t.Fatal(err)
	}
	if sums := c.Do("DEBUG", "DIGEST-VALUE", "a", "restored", "missing").Strings(); sums[0] != sums[1] || sums[0] == sums[2] {
		t.Errorf("the digests of the original, its restored copy and a missing key are %q", sums)
	}
}
