package acl

import "testing"

func TestRedact(t *testing.T) {
	for rule, want := range map[string]string{
		"pw": "X", "<pw": "<X", "#pw": "#X", "!pw": "!X", ">my -pw": ">X", "on >pw": "on >X", "on\tpw +get": "on\tX",
		"(>pw +get)": "(>X)", "(+get pw)": "(+get X)", "(pw": "(X", "+get,>pw": "X", "~a #pw": "~a #X", ">": ">X",
		"": "", "()": "()", "+nosuch": "+nosuch", "%X~a": "%X~a", "(ON ~a -@all)": "(ON ~a -@all)", "DB=-1": "DB=-1",
	} {
		if got := Redact(rule, "X"); got != want {
			t.Errorf("%q: got %q, want %q", rule, got, want)
		}
	}
}
