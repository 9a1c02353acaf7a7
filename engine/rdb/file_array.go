package rdb

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/keys"
)

// This file finds the boundaries of an array's elements, so that a long array can be read in parts.
// Package types/array interprets them.

// Types of array elements.
const (
	arrayString = 0
	arrayInt    = 1
	arrayFloat  = 2
	arrayShort  = 3 // also a string
)

// array reads past an array.
func (f *File) array() error {
	n, err := f.arrayHead()
	for ; n > 0 && err == nil; n-- {
		err = f.arrayElement()
	}
	return err
}

// arrayHead reads the fields that precede the elements of an array, and returns their number.
func (f *File) arrayHead() (uint64, error) {
	n, err := f.number()
	if err != nil {
		return 0, err
	}
	hasCursor, err := f.number()
	if err == nil && hasCursor == 1 {
		_, err = f.number()
	}
	return n, err
}

// arrayElement reads past an index and its value.
func (f *File) arrayElement() error {
	if _, err := f.number(); err != nil {
		return err
	}
	switch tag, err := f.number(); {
	case err != nil:
		return err
	case tag == arrayString, tag == arrayShort:
		return f.string()
	case tag == arrayInt, tag == arrayFloat:
		return f.take(8)
	default:
		return fmt.Errorf("invalid array element type %d", tag)
	}
}

// arrayValue reads an array, or the first part of a long one. Capturing must have begun.
func (f *File) arrayValue(t keys.Type, e *Entry) error {
	long := &f.longStorage
	*long = longValue{of: t, kind: kindArray, expireAt: e.ExpireAt, form: "a"}
	var err error
	if long.left, err = f.arrayHead(); err == nil {
		err = f.more(long)
	}
	if f.captured() <= f.maxPayload {
		f.registeredValue(e, t, kindArray, false)
		return err
	}
	e.Part, long.captured, f.long = PartLong, f.endCapture(), long
	return err
}

// nextArrayPart reads the next elements of a long array. It returns no bytes if none remain.
func (f *File) nextArrayPart() ([]byte, error) {
	f.beginCapture(f.limit)
	err := f.more(&f.longStorage)
	if f.overLimit {
		err = cmp.Or(err, errors.New("element exceeds the size limit"))
	}
	return f.endCapture(), err
}
