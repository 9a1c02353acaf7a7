package harness

import (
	"strings"
	"testing"
)

func TestChoose(t *testing.T) {
	t.Parallel()
	all := []string{"SPOP", "trimmed board", "lpush"}
	if c, err := Choose("", all); err != nil || len(c) != len(all) {
		t.Errorf("without a flag: %v, %v", c, err)
	}
	if c, err := Choose("spop,LPUSH", all); err != nil || !c["SPOP"] || !c["lpush"] || c["trimmed board"] {
		t.Errorf("two of three: %v, %v", c, err)
	}
	if _, err := Choose("lpush,board", all); err == nil || !strings.Contains(err.Error(), `"board"`) {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestParseCSV(t *testing.T) {
	t.Parallel()
	m, err := parseCSV("\"test\",\"rps\",\"avg_latency_ms\",\"min_latency_ms\",\"p50_latency_ms\",\"p95_latency_ms\",\"p99_latency_ms\",\"max_latency_ms\"\n" +
		"\"MSET (10 keys)\",\"20554.98\",\"2.138\",\"0.256\",\"1.751\",\"3.935\",\"5.983\",\"38.719\"\n")
	if err != nil || m.Rate != 20554.98 || m.P50 != 1.751 || m.P99 != 5.983 {
		t.Errorf("got %+v, %v", m, err)
	}
	for _, bad := range []string{"", "a,b\n", "a,b,c,d,e,f,g,h\n1,x,3,4,5,6,7,8\n"} {
		if _, err := parseCSV(bad); err == nil {
			t.Errorf("%q was read", bad)
		}
	}
}

func TestServerName(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{
		"Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=1\n": "Redis 7.0.15",
		"Valkey server v=8.0.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=1\n": "Valkey 8.0.1",
		"something else": "program",
	} {
		if got := serverName(version, "program"); got != want {
			t.Errorf("%q gives %q, want %q", version, got, want)
		}
	}
}
