package indexdef

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/wire"
)

// Call sends a command to a server. It returns an error reply as a value.
type Call func(args ...string) (wire.Value, error)

// List returns the names of a server's indexes, as definitions without arguments. A server without
// search has none. Database 0 must be selected, and is selected again on success.
func List(conn *wire.Conn) (all []Definition, err error) {
	// Redis supports indexes only in database 0, but lists them in every database.
	databases := 1
	info, _ := conn.Info("server")
	cairn := info["cairn_version"] != ""
	if cairn {
		if n, err := conn.DatabaseCount(); err == nil { // the user may lack SELECT
			databases = n
		}
	}
	for db := databases - 1; db >= 0; db-- {
		if databases > 1 {
			if _, err := conn.Must("SELECT", strconv.Itoa(db)); err != nil {
				return nil, err
			}
		}
		v, err := conn.Must("FT._LIST")
		// Other servers and proxies use different error messages for an unknown command.
		if wire.IsReply(err, "ERR") && (!cairn || strings.Contains(err.Error(), "unknown command")) {
			continue
		} else if err != nil {
			return nil, err
		}
		for _, name := range v.Strings() {
			all = append(all, Definition{DB: db, Name: name})
		}
	}
	slices.SortFunc(all, func(a, b Definition) int { return cmp.Or(a.DB-b.DB, strings.Compare(a.Name, b.Name)) })
	return all, nil
}

// FetchAll calls Fetch for definitions from List, and reports whether the server lists aliases.
// Database 0 must be selected, and another one may be selected afterwards.
func FetchAll(conn *wire.Conn, all []Definition) (listsAliases bool, err error) {
	listsAliases, selected := true, 0
	for i := range all {
		d := &all[i]
		if d.DB != selected {
			if _, err := conn.Must("SELECT", strconv.Itoa(d.DB)); err != nil {
				return false, err
			}
			selected = d.DB
		}
		listed, err := d.Fetch(conn.Do)
		if err != nil {
			return false, err
		}
		listsAliases = listsAliases && (listed || d.Err != nil)
	}
	return listsAliases, nil
}

// Fetch completes a definition that has only its name, with d.DB selected. It reports whether the
// server lists aliases, which Redis does since 8.10. An error reply is stored in d.Err.
func (d *Definition) Fetch(call Call) (listsAliases bool, err error) {
	var replies [3]wire.Value
	for i, command := range []string{"FT.INFO", "FT.SYNDUMP", "FT.ALIASLIST"} {
		if replies[i], err = call(command, d.Name); err != nil {
			return false, err
		}
	}
	info, synonyms, aliases := replies[0], replies[1], replies[2]
	switch {
	case info.IsError():
		d.Err = fmt.Errorf("FT.INFO: %w", info.Err())
	case synonyms.IsError() && synonyms.Code() != "ERR": // ERR: the server has no such command
		d.Err = fmt.Errorf("FT.SYNDUMP: %w", synonyms.Err())
	case info.Field("index_name").Text != d.Name:
		d.Err = errors.New("the name is an alias of another index")
	default:
		d.Err = d.parseInfo(info)
	}
	for i := 0; i+1 < len(synonyms.Elems); i += 2 {
		for _, group := range synonyms.Elems[i+1].Strings() {
			d.addSynonym(group, synonyms.Elems[i].Text)
		}
	}
	d.Aliases = aliases.Strings()
	return !aliases.IsError(), nil
}

// SchemaOf returns the definition in a reply to FT.INFO in RESP2.
func SchemaOf(info wire.Value) (*schema.Schema, error) {
	var d Definition
	if err := cmp.Or(info.Err(), d.parseInfo(info)); err != nil {
		return nil, err
	}
	return schema.Parse(d.Args)
}

// parseInfo sets d.Args from the reply to FT.INFO in RESP2.
func (d *Definition) parseInfo(info wire.Value) error {
	rule, attributes := info.Field("index_definition"), info.Field("attributes").Elems
	if len(attributes) == 0 || !isKeyType(rule.Field("key_type").Text) {
		return errors.New("FT.INFO has an unknown format")
	}
	d.add("ON", rule.Field("key_type").Text)
	d.addList("PREFIX", rule.Field("prefixes").Strings())
	d.addOption("FILTER", rule.Field("filter").Text)
	d.addOption("LANGUAGE", rule.Field("default_language").Text)
	d.addOption("LANGUAGE_FIELD", rule.Field("language_field").Text)
	d.addOption("SCORE", rule.Field("default_score").Text)
	d.addOption("SCORE_FIELD", rule.Field("score_field").Text)
	d.addPayload(rule.Field("payload_field").Text)
	d.addOption("TEMPORARY", rule.Field("temporary").Text) // only Cairn reports these two
	if rule.Field("skip_initial_scan").Kind != 0 {
		d.add("SKIPINITIALSCAN")
	}
	if words := info.Field("stopwords_list"); words.Kind != 0 {
		d.addList("STOPWORDS", words.Strings())
	}
	d.add(info.Field("index_options").Strings()...)
	d.add("SCHEMA")
	for _, attribute := range attributes {
		if err := d.parseAttribute(attribute); err != nil {
			return err
		}
	}
	return nil
}

// parseAttribute adds a field. Its description starts with its identifier, name and type. Options
// follow, which are names with values or, except for vectors, the words of FT.CREATE.
func (d *Definition) parseAttribute(v wire.Value) error {
	words := v.Strings()
	if len(words) < 6 || words[0] != "identifier" || words[2] != "attribute" || words[4] != "type" ||
		slices.ContainsFunc(v.Elems, func(e wire.Value) bool { return len(e.Elems) > 0 }) {
		return errors.New("FT.INFO describes the fields in an unknown format")
	}
	identifier, name, kind, options := words[1], words[3], words[5], words[6:]
	switch kind {
	case "GEOSHAPE":
		if len(options) < 2 || options[0] != "coord_system" {
			return fmt.Errorf("FT.INFO lacks the coordinate system of the field %.100q", name)
		}
		options = append([]string{kind}, options[1:]...)
	case "VECTOR":
		if len(options) < 2 || options[0] != "algorithm" {
			return fmt.Errorf("FT.INFO lacks the parameters of the vector field %.100q", name)
		}
		options = vectorOptions(options[1], options[2:])
	default:
		if i := slices.Index(options, "SEPARATOR"); i >= 0 && i+1 < len(options) && options[i+1] == "" {
			options = slices.Delete(options, i, i+2) // the default for JSON
		}
		options = append([]string{kind}, options...)
	}
	d.add(startField(identifier, name)...)
	d.add(options...)
	return nil
}

// vectorOptions converts a vector field's attributes from FT.INFO, which are mostly lowercase names
// with values, to FT.CREATE arguments. It keeps the flags that follow them.
func vectorOptions(algorithm string, words []string) []string {
	var attributes []string
	for ; len(words) >= 2 && (words[0] == "M" || words[0] != strings.ToUpper(words[0])); words = words[2:] {
		name := strings.ToUpper(words[0])
		if name == "DATA_TYPE" {
			name = "TYPE"
		}
		attributes = append(attributes, name, words[1])
	}
	return append(vectorArgs(algorithm, attributes), words...)
}
