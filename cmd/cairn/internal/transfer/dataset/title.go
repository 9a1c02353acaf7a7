package dataset

import (
	"regexp"
	"slices"
	"strings"
)

// detailLabel matches the first cell of a row that describes a report, such as
// "Exported,2030-01-31".
var detailLabel = regexp.MustCompile(`(?i)[:=]$|\b(export(ed)?|generated|created|printed|updated|date|time|report|title|author|by|` +
	`user|source|period|from|to|account|currency|version|filters?|notes?)\b`)

// findRecords returns the line of the first block above a header that may hold records, or 0 if all
// of those rows are a title. Blocks are separated by empty rows.
func findRecords(title []sampleRow, header sampleRow) (line int) {
	for len(title) > 0 {
		n := 1
		for n < len(title) && !title[n].afterEmpty {
			n++
		}
		block := slices.DeleteFunc(slices.Clone(title[:n]), isComment)
		if title = title[n:]; mayBeRecords(block, header) {
			return block[0].line
		}
	}
	return 0
}

// mayBeRecords reports whether adjacent rows are more than captions and labeled details.
func mayBeRecords(block []sampleRow, header sampleRow) bool {
	const minListed = 3 // single words that make a list, rather than a title and a subtitle
	var wide, unlabeled, values, words int
	for i, row := range block {
		first := row.cells[slices.IndexFunc(row.cells, func(cell string) bool { return cell != "" })]
		isDetail := row.filled > 1 && detailLabel.MatchString(first)
		if !isDetail && containsFold(header.cells, first) && i+1 < len(block) {
			return true // a header of its own
		}
		if isValue(first) && !year.MatchString(first) {
			values += row.filled
		}
		switch {
		case row.filled > 1:
			if wide++; !isDetail {
				unlabeled++
			}
		case !strings.Contains(first, " "):
			words++
		}
	}
	return wide > 1 && unlabeled > 0 || values > 1 || words >= minListed
}
