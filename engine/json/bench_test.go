package json

import (
	"fmt"
	"strings"
	"testing"
)

// orders returns a document of about 1 KiB with short names, strings and numbers.
func orders() []byte {
	var items []string
	for i := range 8 {
		items = append(items, fmt.Sprintf(`{"id":%d,"customer":"customer-%07d","total":%d.25,"paid":true,`+
			`"tags":["new","gift"],"note":"leave at the door","count":0}`, i, i, i))
	}
	return []byte(`{"orders":[` + strings.Join(items, ",") + "]}")
}

func BenchmarkParse(b *testing.B) {
	text, buf := orders(), make([]byte, 0, 4<<10)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		if _, _, err := ParseInto(buf, text, Exact); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkPrint(b *testing.B) {
	text, buf := orders(), make([]byte, 0, 4<<10)
	v, err := Parse(text)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		Format{}.Append(buf, v, 0)
	}
}
