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
		{"", "DEL\tDelhi\tIndia\n", false},
		{"", "DEL\tRio\tBrazil\n\"SET\nmore\"\ta\tb\nDEL\tDelhi\tIndia\n", false},
		{"", "DEL\tRio\tBrazil\n\"SET\tmore\"\ta\tb\n", false},
		{"audit.tsv", "SET\tuser:1\t2030-01-31\nDEL\tuser:2\t2030-02-01\n", false},
		{"a.txt", "GET   /index   200\nDEL   /cart    204\n", false},
		{"", "TYPE\tNAME\nDEL\tfruit\n", false},
		{"", "command key\ndel fruit\n", false},
		{"", "Del Rio 1999\nDel Mar 2004\n", false},
		{"cities.csv", "Del Rio\nDel Mar\n", false},
		{"", "DEL MONTE PRICES\nfruit,1\n", false},
		{"", "DEL one two\ndel three four\n", true},
		{"", "SET\ta\t1\nDEL\ta\tb\n", true},
		{"", "HSET  h f 1\nDEL   one two\n", true},
		{"", "Del a\nDel user:1 user:2\nDel \"a b\"\n", true},
		{"a.tsv", "SET\ta\t1\nDEL\tb\t\nDEL\tuser:1\tk2\n", true},
		{"", "SET   a  1\nHSET  h  f  1\nDEL   b\n", true},
		{"", "FUNCTION FLUSH\nTYPE a\n", true},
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
