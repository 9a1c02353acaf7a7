package load

import (
	"strings"
	"testing"
)

func TestDataIsNotRunAsCommands(t *testing.T) {
	for _, c := range []struct {
		name, text string
		commands   bool
	}{
		{"", "title,year\nDel Rio nights,1999\n", false},
		{"", "Del Rio nights;1999\nSet in stone;2004\n", false},
		{"", "del rio,1\noak table,2\n", false},
		{"", "type\tname\ndel\tfruit\n", false},
		{"", "Shopping\ndel monte fruit\n", false},
		{"", "Set the table\nWash the dishes\n", false},
		{"", "title,year\nDel Rio,1999\n\x00", false},
		{"a.csv", "DEL RIO NIGHTS,1999\n", false},
		{"", "DEL RIO NIGHTS,1999\n", false},
		{"", "SET OF GLASSES;14\nSET OF 6 CUPS;9\n", false},
		{"", "DEL Monte fruit\t3\n", false},
		{"", "del sol fruit salad,3,75\n", false},
		{"", "DEL | Delhi | India\n", false},
		{"", "SET colors red,green\n", true},
		{"", "SET A 1,2\n", true},
		{"", "SET user|1 a\nDEL user|2\n", true},
		{"", "DEL cell:1,2 cell:3,4\n", true},
		{"", "SET a 1,2\nSET b 3,4\n", true},
		{"", "# comment, here\nset a 1\nSet b 2\n", true},
		{"", "Set a \"1,2\"\nSet b '3,4'\n", true},
		{"a.tsv", "SET\ta\t1\nDEL\tb\n", true},
		{"", "select\t1\nset\ta\t1\n", true},
		{"a.csv", "SET a 1\nSET b 2,3\n", true},
		{"", "SET a 1\nSTE b 2\nSET c 3\n", true},
		{"", "GRAPH.QUERY g q\n", true},
		{"", "#TS:1\r\n*2\r\n$3\r\nDEL\r\n$3\r\na,b\r\n", true},
	} {
		if _, err := openRecords(c.name, strings.NewReader(c.text), new(LeftOut)); !c.commands {
			wantError(t, err, "--commands")
		} else if err != nil {
			t.Errorf("%q: %v", c.text, err)
		}
		if _, err := openRecords(c.name, strings.NewReader(c.text), &LeftOut{Commands: true}); err != nil {
			t.Errorf("%q with --commands: %v", c.text, err)
		}
	}
}
