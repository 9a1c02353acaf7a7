package load

import (
	"slices"
	"strings"
)

// markCommand tells a stream the mark of an entry that it has.
const markCommand = "XIDMPRECORD"

// unmarked makes two commands of an XADD whose entry a producer has marked. Redis tells replicas
// and files the id that the entry has got, and XADD takes no mark beside an id. mark is nil where
// there is none, or where Redis has made it of the fields, by a hash of its own.
func unmarked(args []string) (add, mark []string) {
	at, length := 0, 0 // of the mark
	for i := 2; i < len(args); i++ {
		switch strings.ToUpper(args[i]) {
		case "NOMKSTREAM", "KEEPREF", "DELREF", "ACKED":
		case "LIMIT":
			i++
		case "MAXLEN", "MINID":
			if i++; i < len(args) && (args[i] == "=" || args[i] == "~") {
				i++
			}
		case "IDMPAUTO":
			at, length = i, 2
			i++
		case "IDMP":
			at, length = i, 3
			i += 2
		default: // the id
			if at == 0 || args[i] == "*" {
				return args, nil
			}
			if length == 3 {
				mark = []string{markCommand, args[1], args[at+1], args[at+2], args[i]}
			}
			return slices.Delete(slices.Clone(args), at, at+length), mark
		}
	}
	return args, nil
}
