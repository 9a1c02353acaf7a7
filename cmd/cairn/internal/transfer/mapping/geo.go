package mapping

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
)

const coordinate = `([-+]?[\d.]+(?:[eE][-+]?\d+)?)`

var (
	coordinatePair = regexp.MustCompile(`^[(\[]?\s*` + coordinate + `\s*[,;\s]\s*` + coordinate + `\s*[)\]]?$`)
	wktPoint       = regexp.MustCompile(`^(?i:(?:SRID=4326;)?POINT)\s*\(\s*` + coordinate + `\s+` + coordinate + `\s*\)$`)

	lonNames = []string{"lon", "lng", "long", "longitude"}
	latNames = []string{"lat", "latitude"}
)

// parsePoint converts a location to "longitude,latitude". latFirst applies only to a plain pair of
// numbers, because the other forms define their order.
func parsePoint(f dataset.Field, latFirst bool) (point string, ok bool) {
	var lon, lat string
	text := strings.ReplaceAll(strings.TrimSpace(f.Text), "−", "-")
	if m := coordinatePair.FindStringSubmatch(text); m != nil {
		if lon, lat = m[1], m[2]; latFirst {
			lon, lat = lat, lon
		}
	} else if m := wktPoint.FindStringSubmatch(text); m != nil {
		lon, lat = m[1], m[2]
	} else if object, err := f.ParseJSON(); err == nil {
		for member := range object.Children {
			switch name := strings.ToLower(member.Name); {
			case slices.Contains(lonNames, name):
				lon = member.Text
			case slices.Contains(latNames, name):
				lat = member.Text
			case name == "coordinates": // GeoJSON
				return parsePoint(member, false)
			}
		}
	}
	x, lonOK := schema.ParseNumber(lon)
	y, latOK := schema.ParseNumber(lat)
	return lon + "," + lat, lonOK && latOK && schema.Point{Lon: x, Lat: y}.Valid()
}

// hasOtherMembers reports whether a location is an object with data that parsePoint discards.
func hasOtherMembers(f dataset.Field) bool {
	object, err := f.ParseJSON()
	if err != nil || object.Kind != dataset.Object {
		return false
	}
	for member := range object.Children {
		switch name := strings.ToLower(member.Name); {
		case slices.Contains(lonNames, name), slices.Contains(latNames, name):
		case name == "type" && member.Text == "Point", name == "coordinates" && !hasOtherMembers(member):
		default:
			return true
		}
	}
	return false
}

// pointColumn is a column that --type NAME=geo:LON:LAT adds to each record.
type pointColumn struct {
	name    string
	sources [2]string
	found   [2]bool
}

func (p *pointColumn) value(r *dataset.Record) dataset.Field {
	var parts [2]string
	for i, source := range p.sources {
		f, found := r.Lookup(source)
		if p.found[i] = p.found[i] || found; !isMissing(f.Text) {
			parts[i] = strings.Replace(strings.TrimSpace(f.Text), ",", ".", 1) // a coordinate has no thousands
		}
	}
	if parts[0] == "" || parts[1] == "" {
		return dataset.Field{Name: p.name}
	}
	return dataset.Field{Name: p.name, Kind: dataset.String, Text: parts[0] + "," + parts[1]}
}

// fieldsOf returns the fields of a record and the added ones. They are valid until the next call.
func (p *profile) fieldsOf(r *dataset.Record) ([]dataset.Field, error) {
	if len(p.points) == 0 {
		return r.Fields, nil
	}
	p.fields = append(p.fields[:0], r.Fields...)
	for _, point := range p.points {
		if _, exists := r.Lookup(point.name); exists {
			return nil, fmt.Errorf("--type: the column %s exists: choose another name for the location", textfile.Quote(point.name))
		}
		p.fields = append(p.fields, point.value(r))
	}
	return p.fields, nil
}
