package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/cairndb/cairn/server/config"
)

//go:embed configuration.md.tmpl
var configurationTemplate string

// renderConfiguration renders docs/reference/configuration.md.
func renderConfiguration() []byte {
	page := template.Must(template.New("").Funcs(template.FuncMap{
		"table":        directiveTable,
		"cairnOnly":    func() string { return directiveNames(config.CairnOnly, 0) },
		"ignored":      func() string { return directiveNames(config.Ignored, config.Hidden) },
		"ignoredLater": func() string { return directiveNames(config.Ignored|config.Hidden, 0) },
	}).Parse(configurationTemplate))
	var out bytes.Buffer
	if err := page.Execute(&out, nil); err != nil {
		panic(err)
	}
	return out.Bytes()
}

// directiveTable renders the directives of a topic.
func directiveTable(topic string) (string, error) {
	var rows []string
	for _, d := range config.Directives() {
		if d.Topic != topic {
			continue
		}
		name, def, hot := code(d.Name), code(d.Default), "no"
		if d.Alias != "" {
			name += " (" + code(d.Alias) + ")"
		}
		if def == "" {
			def = code(`""`)
		}
		if d.Flags&config.Hot != 0 {
			hot = "yes"
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %s | %s | %s |", name, def, acceptedValues(d), hot, d.Summary))
	}
	if rows == nil {
		return "", fmt.Errorf("no directive has the topic %q", topic)
	}
	return "| directive | default | values | hot | description |\n|---|---|---|---|---|\n" + strings.Join(rows, "\n"), nil
}

// acceptedValues describes a directive's type or range.
func acceptedValues(d config.Directive) string {
	switch d.Kind {
	case config.Bool, config.Enum:
		return "`" + strings.Join(d.Choices(), "`, `") + "`"
	case config.Octal:
		return fmt.Sprintf("octal, %o to %o", d.Min, d.Max)
	case config.Int:
		return bounds(d, func(n int64) string { return strconv.FormatInt(n, 10) })
	case config.Memory:
		if d.Flags&config.Percent != 0 { // the negative minimum only encodes percentages
			return "size or percentage"
		}
		if d.Min == 0 && d.Max == math.MaxInt64 {
			return "size"
		}
		return "size, " + bounds(d, formatSize)
	case config.List:
		if d.Flags&config.Unsplit == 0 {
			return "list"
		}
	}
	return "text"
}

// bounds formats a directive's range. It omits a bound that is only the limit of an integer type.
func bounds(d config.Directive, format func(int64) string) string {
	switch {
	case !slices.Contains([]int64{math.MaxInt32, math.MaxUint32, math.MaxInt64}, d.Max):
		return format(d.Min) + " to " + format(d.Max)
	case d.Min == math.MinInt32:
		return "integer"
	}
	return "≥ " + format(d.Min)
}

// formatSize formats a number of bytes with the largest unit that divides it.
func formatSize(n int64) string {
	unit := ""
	for _, next := range []string{"kb", "mb", "gb"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return strconv.FormatInt(n, 10) + unit
}

// directiveNames returns a paragraph with the sorted names of the directives that have all of the
// flags in with and none of the flags in without.
func directiveNames(with, without config.Flags) string {
	var names []string
	for _, d := range config.Directives() {
		if d.Flags&(with|without) == with {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return wrap("`" + strings.Join(names, "`, `") + "`.")
}

// wrap breaks text into lines of at most 120 columns.
func wrap(text string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= 120 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}
