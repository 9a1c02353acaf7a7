package types

import (
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// TestEachTypeIsDescribed checks the core types, whose descriptors Register does not validate.
func TestEachTypeIsDescribed(t *testing.T) {
	t.Parallel()
	for _, code := range keys.Types {
		d, ok := Lookup(code)
		if !ok || d.Code != code || d.Name == "" || d.Events == 0 || d.Encoding == nil || d.Verify == nil || d.Digest == nil {
			t.Errorf("type %d has a missing or incomplete descriptor: %+v", code, d)
		}
	}
	for _, code := range []keys.Type{keys.TypeNone, 15, 249} {
		if _, ok := Lookup(code); ok || TypeName(code) != "none" {
			t.Errorf("the invalid type %d has a descriptor", code)
		}
	}
}

func TestValidateDescriptor(t *testing.T) {
	t.Parallel()
	valid := Descriptor{Code: 250, Name: "new", Verify: verifyString, Digest: digestString, RDB: RDBCodec{
		Module: "new-type_",
		Encode: func(RDBWriter, *engine.Txn, engine.Key) error { return nil },
		Decode: func(RDBReader, *engine.Txn, engine.Key) error { return nil },
	}}
	if err := valid.validate(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(d *Descriptor){
		"used code":             func(d *Descriptor) { d.Code = keys.TypeHash },
		"used name":             func(d *Descriptor) { d.Name = "Hash" },
		"reserved name":         func(d *Descriptor) { d.Name = "none" },
		"no name":               func(d *Descriptor) { d.Name = "" },
		"no Verify":             func(d *Descriptor) { d.Verify = nil },
		"no Digest":             func(d *Descriptor) { d.Digest = nil },
		"no Encode":             func(d *Descriptor) { d.RDB.Encode = nil },
		"no Decode":             func(d *Descriptor) { d.RDB.Decode = nil },
		"no RDB identifier":     func(d *Descriptor) { d.RDB.Module = "" },
		"two RDB identifiers":   func(d *Descriptor) { d.RDB.Kind, d.RDB.Version = 28, 14 },
		"short module name":     func(d *Descriptor) { d.RDB.Module = "new" },
		"invalid module name":   func(d *Descriptor) { d.RDB.Module = "new.type_" },
		"large version":         func(d *Descriptor) { d.RDB.Version = 1024 },
		"a kind but no version": func(d *Descriptor) { d.RDB.Module, d.RDB.Kind = "", 28 },
	} {
		d := valid
		if change(&d); d.validate() == nil {
			t.Errorf("%s: the invalid descriptor was accepted", name)
		}
	}
}
