package main

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"
)

// strictValues applies three rules to every flag and positional argument that takes a value:
//
//   - An empty value is an error. It usually comes from an unset shell variable, and treating it as
//     "not given" would widen the operation. Passwords and fields tagged allowempty are exempt.
//   - A flag that is not a list cannot be given two different values.
//   - Strings arrive byte for byte. Kong's own decoders replace invalid UTF-8, which would turn a
//     binary key name or a Latin-1 path into a different one.
func strictValues(k *kong.Kong) error {
	return kong.Visit(k.Model, func(node kong.Visitable, next kong.Next) error {
		if v, ok := node.(*kong.Value); ok && !v.IsBool() && !v.IsCounter() {
			v.Mapper = &strictMapper{inner: v.Mapper}
		}
		return next(nil)
	})
}

var errEmptyValue = errors.New("the value is empty; is a shell variable unset?")

// strictMapper enforces the rules of strictValues for one flag or argument.
type strictMapper struct {
	inner    kong.Mapper
	previous *string // the value of the flag's previous occurrence
}

func allowsEmpty(v *kong.Value) bool {
	return v.Tag.Has("allowempty") || strings.HasSuffix(v.Name, "password")
}

// Decode implements kong.Mapper.
func (m *strictMapper) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	for {
		token, err := ctx.Scan.PopValue("a")
		if err != nil {
			return fmt.Errorf("a value is missing; write one that starts with a hyphen as --%s=VALUE", ctx.Value.Name)
		}
		if err := m.decode(ctx, token.String(), target); err != nil {
			return err
		}
		if variadic := ctx.Value.Flag == nil && ctx.Value.IsSlice(); !variadic || !ctx.Scan.Peek().IsValue() {
			return nil
		}
	}
}

func (m *strictMapper) decode(ctx *kong.DecodeContext, text string, target reflect.Value) error {
	v := ctx.Value
	// Kong decodes defaults and environment variables directly into the field, and the command line
	// into a temporary value. An empty environment variable counts as unset.
	explicit := target.Addr().Interface() != v.Target.Addr().Interface()
	switch {
	case text == "" && !explicit:
		if v.Default == "" {
			return nil
		}
		text = v.Default
	case text == "" && !allowsEmpty(v):
		return errEmptyValue
	case explicit && !v.IsCumulative():
		if m.previous != nil && *m.previous != text {
			// The message omits the values, which may be secret.
			return errors.New("given more than once with different values")
		}
		m.previous = &text
	}
	if !v.IsSlice() {
		return m.store(ctx, text, target)
	}
	for _, item := range listItems(v, text) {
		if item == "" && !allowsEmpty(v) {
			return fmt.Errorf("%q has an empty item", text)
		}
		if err := m.store(ctx, item, target); err != nil {
			return err
		}
	}
	return nil
}

// leadingZeros matches the zeros that would make kong read a number as octal.
var leadingZeros = regexp.MustCompile(`^([+-]?)0+(\d)`)

// store sets target to one value, or appends the value if target is a list.
func (m *strictMapper) store(ctx *kong.DecodeContext, text string, target reflect.Value) error {
	element := target.Type()
	if ctx.Value.IsSlice() || element.Kind() == reflect.Pointer {
		element = element.Elem()
	}
	switch kind := ctx.Value.Tag.Type; {
	case element == reflect.TypeFor[string]() && (kind == "" || kind == "path"):
		if kind == "path" && text != "" && text != "-" {
			text = kong.ExpandPath(text)
		}
		if ctx.Value.IsSlice() {
			target.Set(reflect.Append(target, reflect.ValueOf(text)))
		} else {
			reflect.Indirect(target).SetString(text)
		}
		return nil
	case !utf8.ValidString(text):
		return fmt.Errorf("%q is not valid UTF-8", text)
	case element == reflect.TypeFor[int]() || element == reflect.TypeFor[int64]():
		text = leadingZeros.ReplaceAllString(text, "$1$2")
	}
	return m.inner.Decode(ctx.WithScanner(kong.ScanAsType(kong.FlagValueToken, text)), target)
}

// listItems splits one occurrence of a list flag at its separator, which a backslash escapes. The
// name of an existing file is never split.
func listItems(v *kong.Value, text string) []string {
	if v.Flag == nil || v.Tag.Sep == -1 {
		return []string{text}
	}
	if v.Tag.Type == "path" && text != "" {
		if _, err := os.Stat(kong.ExpandPath(text)); err == nil {
			return []string{text}
		}
	}
	var items []string
	sep, item := string(v.Tag.Sep), ""
	for text != "" {
		before, after, found := strings.Cut(text, sep)
		if literal, escaped := strings.CutSuffix(before, `\`); found && escaped && after != "" {
			item += literal + sep
		} else {
			items, item = append(items, item+before), ""
		}
		text = after
	}
	return items
}
