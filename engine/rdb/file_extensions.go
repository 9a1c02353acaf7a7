package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
)

// This file reads the records added in Redis 8.10 and Valkey 9.2, except for the kinds of values
// that layouts can describe.

// template reads a list of field names that several hashes share.
func (f *File) template() error {
	id, err := f.number()
	if err != nil {
		return err
	}
	f.beginCapture(f.limit)
	err = f.walk("[s]")
	captured := bytes.Clone(f.endCapture())
	if err != nil {
		return err
	}
	if f.overLimit {
		return errors.New("hash template exceeds the size limit")
	}
	r := reader{rest: captured, maxLen: int64(f.limit)}
	var names [][]byte
	err = r.times(func() error {
		name, err := r.string()
		names = append(names, name)
		return err
	})
	if f.templates == nil {
		f.templates = map[uint64][][]byte{}
	}
	f.templates[id] = names
	return err
}

func (f *File) names(id uint64) ([][]byte, error) {
	names, known := f.templates[id]
	if !known {
		return nil, fmt.Errorf("unknown hash template %d", id)
	}
	return names, nil
}

// templated reads a template ID and a value for each of the template's fields.
func (f *File) templated() error {
	id, err := f.number()
	if err != nil {
		return err
	}
	names, err := f.names(id)
	for i := 0; i < len(names) && err == nil; i++ {
		err = f.string()
	}
	return err
}

// usesTemplate reports whether a kind of value takes its field names from a template in the file.
func usesTemplate(kind byte) bool { return kind == kindHashPackedTemplate || kind == kindHashTemplate }

// expandTemplate converts the hash in e to a self-contained one that does not use a template.
func (f *File) expandTemplate(e *Entry) error {
	v := Value{kind: e.kind, body: e.value, maxLen: int64(f.limit)}
	w := writer{}
	n, err := f.withNames(&v, func(p []byte) { w.string(p) })
	e.kind, e.value = kindHash, append(appendLength(nil, n), w.buf...)
	return err
}

// withNames calls add alternately with each field name and value of a hash that uses a template.
func (f *File) withNames(v *Value, add func([]byte)) (n uint64, err error) {
	r := v.reader()
	var id uint64
	next := r.string
	if v.kind == kindHashTemplate {
		id, err = r.number()
	} else {
		var it elements
		if it, err = r.listpackElements(); err != nil {
			return 0, err
		}
		var first int64
		first, err = mustInt(it)
		id = uint64(first)
		var d digits
		next = func() ([]byte, error) {
			e, err := must(it)
			return d.text(&e), err
		}
	}
	if err != nil {
		return 0, err
	}
	names, err := f.names(id)
	for i := 0; i < len(names) && err == nil; i++ {
		var value []byte
		if value, err = next(); err == nil {
			add(names[i])
			add(value)
		}
	}
	return uint64(len(names)), err
}

// command reads a command encoded as a RESP array.
func (f *File) command() ([]string, error) {
	n, err := f.header('*')
	if err != nil {
		return nil, err
	}
	var args []string
	for ; n > 0; n-- {
		size, err := f.header('$')
		if err != nil {
			return nil, err
		}
		f.beginCapture(f.limit)
		err = f.take(size)
		arg := string(f.endCapture())
		if err == nil && f.overLimit {
			err = errors.New("command argument exceeds the size limit")
		}
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
		if _, err := f.read(2); err != nil {
			return nil, err
		}
	}
	if len(args) == 0 {
		return nil, errors.New("empty command")
	}
	return args, nil
}

// header reads a RESP header: the type byte sign, a number and CRLF.
func (f *File) header(sign byte) (uint64, error) {
	var digits []byte
	for {
		p, err := f.read(1)
		if err != nil {
			return 0, err
		}
		if p[0] == '\n' {
			break
		}
		if digits = append(digits, p[0]); len(digits) > 24 {
			break
		}
	}
	if len(digits) > 2 && digits[0] == sign && digits[len(digits)-1] == '\r' {
		if n, err := strconv.ParseUint(string(digits[1:len(digits)-1]), 10, 32); err == nil {
			return n, nil
		}
	}
	return 0, fmt.Errorf("invalid command header %q", digits)
}
