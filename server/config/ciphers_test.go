package config

import (
	"crypto/tls"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func selectedCiphers(t *testing.T, list string) (names []string) {
	t.Helper()
	ids, err := parseCipherList(list)
	if err != nil {
		t.Fatalf("%s: %v", list, err)
	}
	for _, c := range ciphers {
		if slices.Contains(ids, c.id) {
			names = append(names, c.name)
		}
	}
	return names
}

func TestCipherList(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"HIGH:!aNULL:!SHA1:!aRSA:!AES256":         "ECDHE-ECDSA-AES128-GCM-SHA256 ECDHE-ECDSA-CHACHA20-POLY1305",
		"ECDHE+AESGCM+aRSA+AES128:@STRENGTH":      "ECDHE-RSA-AES128-GCM-SHA256",
		"DEFAULT@SECLEVEL=2,-AES;-aRSA":           "ECDHE-ECDSA-CHACHA20-POLY1305",
		"!aRSA:-CHACHA20:CHACHA20:+AES":           "ECDHE-ECDSA-CHACHA20-POLY1305",
		"ECDSA!AES":                               "ECDHE-ECDSA-CHACHA20-POLY1305",
		"@SECLEVEL=4:kRSA:ECDSA+AES":              "ECDHE-ECDSA-AES256-GCM-SHA384",
		"SUITEB128ONLY:ALL":                       "ECDHE-ECDSA-AES128-GCM-SHA256",
		"AESGCM:!ECDHE":                           "",
		"kRSA+AES256 aes128-gcm-sha256":           "AES128-GCM-SHA256 AES256-GCM-SHA384",
		"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA:NONE": "ECDHE-RSA-AES128-SHA",
	} {
		if got := strings.Join(selectedCiphers(t, list), " "); got != want {
			t.Errorf("%s: got %q, want %q", list, got, want)
		}
	}
}

func TestInvalidTLSPolicy(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"tls-ciphers HIGH:@SECLEVEL=9", "tls-ciphers nonsense", "tls-ciphers !MD5", "tls-protocols SSLv3",
	} {
		name, v, _ := strings.Cut(line, " ")
		c := Default()
		if err := c.Set([][2]string{{name, v}}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.TLSPolicy(); err == nil || !strings.HasPrefix(err.Error(), name+": ") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// Redis accepts these lines, and so did earlier releases.
func TestTLSPolicyWarnings(t *testing.T) {
	t.Parallel()
	for line, oldest := range map[string]uint16{
		"tls-ciphers DEFAULT@SECLEVEL=3":          tls.VersionTLS12,
		"tls-ciphers DHE+AESGCM:!aNULL":           tls.VersionTLS13,
		"tls-ciphersuites TLS_AES_128_CCM_SHA256": tls.VersionTLS12,
	} {
		c, _, err := LoadFrom("", strings.NewReader(line), nil)
		if err != nil {
			t.Fatal(err)
		}
		p, err := c.TLSPolicy()
		if err != nil || len(p.Warnings) != 1 || slices.Min(p.versions) != oldest || p.RestrictsTLS13() {
			t.Errorf("%s: %+v, %v", line, p, err)
		}
	}
}

// TestCipherKeywordsMatchOpenSSL excludes each keyword of openssl-ciphers(1) from the full list.
func TestCipherKeywordsMatchOpenSSL(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		testnode.Missing(t, "openssl")
	}
	for keyword := range strings.FieldsSeq(`COMPLEMENTOFDEFAULT COMPLEMENTOFALL MEDIUM LOW eNULL NULL aNULL kRSA aRSA RSA
		kDHE kEDH DH DHE EDH ADH kEECDH kECDHE ECDH ECDHE EECDH AECDH aDSS DSS aDH aECDSA ECDSA TLSv1.2 TLSv1.0 TLSv1 SSLv3
		AES128 AES256 AES AESGCM AESCCM ARIA CAMELLIA CHACHA20 3DES RC4 MD5 SHA1 SHA SHA256 SHA384 PSK SRP CBC FIPS sha1
		ECDHE+SHA1 aRSA+AES256+AESGCM`) {
		list := "ALL:kRSA:!" + keyword
		out, err := exec.Command("openssl", "ciphers", list).Output()
		if err != nil {
			t.Fatalf("%s: %v", list, err)
		}
		theirs := strings.Split(strings.TrimSpace(string(out)), ":")
		want := slices.DeleteFunc(selectedCiphers(t, "ALL:kRSA"), func(name string) bool { return !slices.Contains(theirs, name) })
		if got := selectedCiphers(t, list); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", list, got, want)
		}
	}
}
