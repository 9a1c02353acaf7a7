package replyfmt

import (
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// Raw formats a reply as its unchanged strings and numbers, one per line.
func Raw(request []string, v wire.Value) string {
	if isReport(request, v) {
		return content(v)
	}
	var b strings.Builder
	writeRaw(&b, v)
	b.WriteByte('\n')
	return b.String()
}

func writeRaw(b *strings.Builder, v wire.Value) {
	b.WriteString(content(v))
	if v.IsError() {
		b.WriteByte('\n')
	}
	for i, e := range v.Elems {
		if v.Kind == '%' && i%2 == 1 {
			b.WriteByte(' ')
		} else if i > 0 {
			b.WriteByte('\n')
		}
		writeRaw(b, e)
	}
}
