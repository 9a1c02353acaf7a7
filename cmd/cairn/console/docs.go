package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// commandDoc is what the command line shows while somebody types.
type commandDoc struct {
	Name    string `json:"name"`
	Group   string `json:"group"`
	Summary string `json:"summary"`
	Syntax  string `json:"syntax"`
}

// docs answers with all commands that the nodes know, subcommands included.
func (c *Console) docs(s *session, r *http.Request) (any, error) {
	all := []commandDoc{}
	ctx, cancel := context.WithTimeout(r.Context(), commandFor)
	defer cancel()
	err := c.ask(ctx, s.who, c.defaultNode(s), func(conn *wire.Conn) error {
		v, err := ask(conn, "COMMAND", "DOCS")
		all = appendDocs(all, v)
		return err
	})
	slices.SortFunc(all, func(x, y commandDoc) int { return strings.Compare(x.Name, y.Name) })
	return all, err
}

// fieldsOf reads an array, or a map, of names and values.
func fieldsOf(v wire.Value) map[string]wire.Value {
	m := map[string]wire.Value{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		m[v.Elems[i].Text] = v.Elems[i+1]
	}
	return m
}

func appendDocs(all []commandDoc, v wire.Value) []commandDoc {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		f := fieldsOf(v.Elems[i+1])
		name := strings.ToUpper(strings.ReplaceAll(v.Elems[i].Text, "|", " "))
		all = append(all, commandDoc{Name: name, Group: f["group"].Text, Summary: f["summary"].Text, Syntax: syntax(f["arguments"].Elems, " ")})
		all = appendDocs(all, f["subcommands"])
	}
	return all
}

// syntax writes the arguments of a command as its documentation does.
func syntax(arguments []wire.Value, between string) string {
	texts := make([]string, 0, len(arguments))
	for _, a := range arguments {
		f := fieldsOf(a)
		flags := f["flags"].Strings()
		text := f["name"].Text
		switch f["type"].Text {
		case "pure-token":
			text = ""
		case "block":
			text = syntax(f["arguments"].Elems, " ")
		case "oneof":
			text = syntax(f["arguments"].Elems, " | ")
		}
		token := f["token"].Text
		optional, multiple := slices.Contains(flags, "optional"), slices.Contains(flags, "multiple")
		if f["type"].Text == "oneof" && (!optional || multiple || token != "") {
			text = "<" + text + ">"
		}
		if multiple && !slices.Contains(flags, "multiple_token") {
			text += " [" + text + " …]"
		}
		text = strings.TrimSpace(token + " " + text)
		if slices.Contains(flags, "multiple_token") {
			text += " [" + text + " …]"
		}
		if optional {
			text = "[" + text + "]"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, between)
}
