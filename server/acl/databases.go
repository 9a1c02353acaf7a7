package acl

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

var errDatabaseRange error = message("The provided database ID is out of range")

// Database is a logical database that a request accesses.
type Database struct {
	ID int
	// At is the index of the argument that names it, or 0 for the connection's current database.
	At int
}

// databases are the logical databases that a selector allows. The zero value allows all. The slice
// is replaced and never modified, so copies may share it.
type databases struct {
	restricted bool
	ids        []int // sorted
}

// parseDatabases parses the list of the rule "db=0,1,2".
func parseDatabases(list string) (databases, error) {
	d := databases{restricted: true}
	for word := range strings.SplitSeq(list, ",") {
		id, err := strconv.ParseInt(word, 10, 32)
		switch {
		case errors.Is(err, strconv.ErrSyntax):
			return d, errSyntax
		case err != nil || id < 0:
			return d, errDatabaseRange
		}
		d.ids = append(d.ids, int(id))
	}
	slices.Sort(d.ids)
	d.ids = slices.Compact(d.ids)
	return d, nil
}

func (d *databases) allows(id int) bool {
	_, found := slices.BinarySearch(d.ids, id)
	return found || !d.restricted
}

// check reports whether all databases of the request are allowed. If not, it also returns the index
// of the argument that names the first denied database.
func (d *databases) check(q *Request) (at int, ok bool) {
	for _, db := range q.Databases {
		if !d.allows(db.ID) {
			return db.At, false
		}
	}
	return 0, !q.AllDatabases
}

// String returns the rule as ACL GETUSER shows it in Valkey: empty if no database is allowed.
func (d *databases) String() string {
	switch {
	case !d.restricted:
		return AllDatabases
	case len(d.ids) == 0:
		return ""
	}
	words := make([]string, len(d.ids))
	for i, id := range d.ids {
		words[i] = strconv.Itoa(id)
	}
	return "db=" + strings.Join(words, ",")
}

// AllDatabases is the rule that allows every database, which is the default.
const AllDatabases = "alldbs"

// RestrictsDatabases reports whether Check needs the databases of a request.
func (r *Permissions) RestrictsDatabases() bool { return r.restrictsDatabases }
