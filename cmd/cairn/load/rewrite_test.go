package load

import (
	"strings"
	"testing"
)

func TestRewriteStream(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ given, want, mark string }{
		{"XADD s 5-1 f v", "XADD s 5-1 f v", ""},
		{"XADD s MAXLEN ~ 10 LIMIT 5 IDMP p a 5-1 idmp v", "XADD s MAXLEN ~ 10 LIMIT 5 5-1 idmp v", "XIDMPRECORD s p a 5-1"},
		{"xadd s idmp maxlen * NOMKSTREAM 5-1 f v", "xadd s NOMKSTREAM 5-1 f v", "XIDMPRECORD s maxlen * 5-1"},
		{"XADD s IDMPAUTO p MINID 1-1 5-1 f v", "XADD s MINID 1-1 5-1 f v", ""},
		{"XADD s IDMP p a * f v", "XADD s IDMP p a * f v", ""},
		{"XADD s IDMP p", "XADD s IDMP p", ""},
		{"XADD s MAXLEN = 10 LIMIT 5 5-1 limit 7", "XADD s MAXLEN = 10 5-1 limit 7", ""},
		{"XADD s limit 5 ACKED minid = 3-0 IDMP p a 5-1 f v", "XADD s ACKED minid = 3-0 5-1 f v", "XIDMPRECORD s p a 5-1"},
		{"XTRIM s MAXLEN = 10 LIMIT 5 DELREF", "XTRIM s MAXLEN = 10 DELREF", ""},
		{"XTRIM s MAXLEN = 10 LIMIT", "XTRIM s MAXLEN = 10 LIMIT", ""},
		{"XTRIM", "XTRIM", ""},
	} {
		got, mark, _ := rewriteStream(strings.Fields(c.given))
		if strings.Join(got, " ") != c.want || strings.Join(mark, " ") != c.mark {
			t.Errorf("%s: got %q and %q", c.given, got, mark)
		}
	}
}
