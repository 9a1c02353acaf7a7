package rdb

import "testing"

func TestJSONAsText(t *testing.T) {
	t.Parallel()
	payload := func(encoding int, data string) string {
		p := appendLength([]byte{kindModule2}, encodeModuleID("ReJSON-RL", encoding))
		p = append(append(p, moduleString, byte(len(data))), data...)
		return string(appendFooter(append(p, moduleEnd), 0, Version))
	}
	bare := func(payload string) string { return payload[:len(payload)-8] + "expireAt" }
	cbor, text := payload(4, "\x87\xf4\xf4\xf4\xf4\xf4\xf4\x01"), payload(3, "[false,false,false,false,false,false,1]")
	for name, c := range map[string]struct {
		value, want string
		bare        bool
		limit       int
	}{
		"payload":        {cbor, text, false, 100},
		"bare":           {bare(cbor), bare(text), true, 100},
		"wrong checksum": {bare(cbor), "", false, 100},
		"too long":       {cbor, "", false, len(cbor)},
		"truncated":      {payload(4, "\x81"), "", false, 100},
		"other encoding": {payload(5, "\x01"), "", false, 100},
	} {
		if got, ok := JSONAsText(c.value, c.bare, c.limit); got != c.want || ok != (c.want != "") {
			t.Errorf("%s: got %q, %t", name, got, ok)
		}
	}
}
