package rdb

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// This file reads the data of modules, and the values of registered types; see registered.go.

// moduleValue reads a module's value. It skips the value unless its type is registered.
func (f *File) moduleValue(e *Entry) error {
	f.beginCapture(f.limit - 1)
	id, err := f.number()
	if err != nil {
		return err
	}
	e.Module, e.Encoding = moduleName(id), moduleEncoding(id)
	t := typeOfModule(id)
	if t == keys.TypeNone {
		f.endCapture()
		e.Part = PartModuleValue
		_, err = f.fields()
		return err
	}
	ended, err := f.fieldsUpTo(t, f.payloadLimit(t))
	f.registeredValue(e, t, kindModule2, !ended)
	return err
}

// builtInValue reads a value of a kind that is built into Redis, but is not one of Cairn's core
// types. It skips the value unless its type is registered.
func (f *File) builtInValue(kind byte, l *layout, e *Entry) error {
	t := typeOfKind(kind)
	if t == keys.TypeNone {
		e.Part, e.Unsupported = PartUnsupported, l.unsupported
		return f.walk(l.form)
	}
	f.beginCapture(f.limit - 1)
	if kind == kindArray {
		return f.arrayValue(t, e)
	}
	err := f.walk(l.form)
	f.registeredValue(e, t, kind, f.captured() > f.payloadLimit(t))
	return err
}

// payloadLimit returns the size above which a value of a registered type is converted to commands.
func (f *File) payloadLimit(t keys.Type) int {
	if c := fieldCodec(t); c.Commands == nil && (c.Chunks == nil || !f.Chunks) {
		return math.MaxInt
	}
	return f.maxPayload
}

// registeredValue ends the capture of a value, and completes its entry. For a long module value,
// the capture holds only the first part.
func (f *File) registeredValue(e *Entry, t keys.Type, kind byte, long bool) {
	switch captured := f.endCapture(); {
	case f.overLimit:
		e.Part = PartTooLong
	case long:
		e.Part = PartLong
		f.long = &longValue{of: t, kind: kind, expireAt: e.ExpireAt, captured: captured, all: kind != kindModule2}
	default:
		e.Part, e.kind, e.value = PartValue, kind, captured
	}
}

// nextFields reads the next part of a long value. A part of a module's value has at least one
// field.
func (f *File) nextFields(t keys.Type) ([]byte, error) {
	if fieldCodec(t).Kind == kindArray {
		return f.nextArrayPart()
	}
	f.beginCapture(f.limit)
	_, ended, err := f.field()
	if !ended && err == nil {
		_, err = f.fieldsUpTo(t, f.maxPayload)
	}
	if f.overLimit {
		err = cmp.Or(err, errors.New("element exceeds the size limit"))
	}
	return f.endCapture(), err
}

// maxModuleData is the size in bytes above which Entry.Fields is not available.
const maxModuleData = 16 << 20

// moduleData reads the data that a module has stored separately from the keys.
func (f *File) moduleData() (Entry, error) {
	id, err := f.number()
	if err == nil {
		err = f.walk("nn") // an integer field: whether the data precedes or follows the keys
	}
	e := Entry{Part: PartModuleData, Module: moduleName(id), Encoding: moduleEncoding(id)}
	if err == nil {
		f.beginCapture(min(f.limit, maxModuleData))
		e.Empty, err = f.fields()
		e.value = f.endCapture()
	}
	return e, err
}

// Fields returns a reader for the fields of a PartModuleData, or nil if they are too long. It is
// valid until the next call to File.Next.
func (e *Entry) Fields() types.RDBReader {
	if e.Part != PartModuleData || e.value == nil {
		return nil
	}
	return &fieldReader{r: reader{rest: e.value, maxLen: maxModuleData}, tagged: true, version: e.Encoding}
}

// fields reads past the fields of a module, and reports whether all of them are the integer 0.
func (f *File) fields() (empty bool, err error) {
	for empty = true; ; {
		zero, ended, err := f.field()
		if err != nil || ended {
			return empty, err
		}
		empty = empty && zero
	}
}

// fieldsUpTo reads the fields of a module until they end or more than limit bytes are captured.
// It also stops before a long string that the type reads as a stream.
func (f *File) fieldsUpTo(t keys.Type, limit int) (ended bool, err error) {
	streams := fieldCodec(t).Streams && limit != math.MaxInt
	for !ended && err == nil && f.captured() <= limit {
		if streams {
			if _, _, long := f.longField(); long {
				break
			}
		}
		_, ended, err = f.field()
	}
	return ended, err
}

// field reads past one field of a module, or past the end of its fields. zero reports whether the
// field is the integer 0.
func (f *File) field() (zero, ended bool, err error) {
	tag, err := f.number()
	if err != nil {
		return false, false, err
	}
	switch tag {
	case moduleEnd:
		return false, true, nil
	case moduleSigned, moduleUnsigned:
		n, err := f.number()
		return n == 0, false, err
	case moduleFloat:
		err = f.take(4)
	case moduleDouble:
		err = f.take(8)
	case moduleString:
		err = f.string()
	default:
		err = fmt.Errorf("invalid module field type %d", tag)
	}
	return false, false, err
}
