package searchnet

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// listFieldTypes returns the path and the kind of each value that gob sends for a type.
func listFieldTypes(path string, t reflect.Type, outer []reflect.Type) (lines []string) {
	switch t.Kind() {
	case reflect.Pointer:
		return listFieldTypes(path, t.Elem(), outer)
	case reflect.Slice:
		return listFieldTypes(path+"[]", t.Elem(), outer)
	case reflect.Array:
		return listFieldTypes(fmt.Sprintf("%s[%d]", path, t.Len()), t.Elem(), outer)
	case reflect.Map:
		return listFieldTypes(fmt.Sprintf("%s[%s]", path, t.Key().Kind()), t.Elem(), outer)
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() && f.Type.Kind() != reflect.Func && !slices.Contains(outer, t) {
				lines = append(lines, listFieldTypes(path+"."+f.Name, f.Type, append(outer, t))...)
			}
		}
	}
	if lines == nil {
		return []string{path + " " + t.Kind().String()}
	}
	return lines
}

// fields.txt also pins the fields that are newer than frames.bin. Lines may only be added to it.
func TestEveryFieldOfTheProtocolIsPinned(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.txt")
	must(t, err)
	pinned := strings.Split(strings.TrimSpace(string(text)), "\n")
	got := slices.Concat(listFieldTypes("request", reflect.TypeFor[request](), nil), listFieldTypes("response", reflect.TypeFor[response](), nil))
	for _, line := range pinned {
		if !slices.Contains(got, line) {
			t.Errorf("earlier nodes send a field that was changed or removed: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(pinned, line) {
			t.Errorf("add to testdata/fields.txt: %s", line)
		}
	}
}
