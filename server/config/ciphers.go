package config

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// cipher is a supported cipher suite of TLS 1.2 and earlier.
type cipher struct {
	name string // OpenSSL's
	id   uint16
	// groups are the keywords of OpenSSL's list language that match the suite, besides ALL and
	// HIGH.
	groups string
}

// Keywords by key exchange and authentication, and by encryption. See openssl-ciphers(1).
const (
	ecdheECDSA = "kECDHE kEECDH ECDH ECDHE EECDH aECDSA ECDSA "
	ecdheRSA   = "kECDHE kEECDH ECDH ECDHE EECDH aRSA "
	staticRSA  = "kRSA RSA aRSA "

	aes128GCM = "AES AES128 AESGCM TLSv1.2 FIPS"
	aes256GCM = "AES AES256 AESGCM TLSv1.2 FIPS"
	chacha20  = "CHACHA20 TLSv1.2"
	aes128CBC = "AES AES128 CBC SHA SHA1 TLSv1 TLSv1.0 FIPS"
	aes256CBC = "AES AES256 CBC SHA SHA1 TLSv1 TLSv1.0 FIPS"
)

var ciphers = []cipher{
	{"ECDHE-ECDSA-AES128-GCM-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, ecdheECDSA + aes128GCM},
	{"ECDHE-ECDSA-AES256-GCM-SHA384", tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, ecdheECDSA + aes256GCM},
	{"ECDHE-ECDSA-CHACHA20-POLY1305", tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, ecdheECDSA + chacha20},
	{"ECDHE-ECDSA-AES128-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, ecdheECDSA + aes128CBC},
	{"ECDHE-ECDSA-AES256-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA, ecdheECDSA + aes256CBC},
	{"ECDHE-RSA-AES128-GCM-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, ecdheRSA + aes128GCM},
	{"ECDHE-RSA-AES256-GCM-SHA384", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, ecdheRSA + aes256GCM},
	{"ECDHE-RSA-CHACHA20-POLY1305", tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, ecdheRSA + chacha20},
	{"ECDHE-RSA-AES128-SHA", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, ecdheRSA + aes128CBC},
	{"ECDHE-RSA-AES256-SHA", tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA, ecdheRSA + aes256CBC},
	{"AES128-GCM-SHA256", tls.TLS_RSA_WITH_AES_128_GCM_SHA256, staticRSA + aes128GCM},
	{"AES256-GCM-SHA384", tls.TLS_RSA_WITH_AES_256_GCM_SHA384, staticRSA + aes256GCM},
}

func (c *cipher) named(word string) bool {
	return strings.EqualFold(word, c.name) || word == tls.CipherSuiteName(c.id)
}

// matches reports whether the suite has all the keywords. As in OpenSSL, keywords are case
// sensitive and an unknown one matches nothing.
func (c *cipher) matches(keywords []string) bool {
	groups := strings.Fields("ALL HIGH " + c.groups)
	return !slices.ContainsFunc(keywords, func(k string) bool { return !c.named(k) && !slices.Contains(groups, k) })
}

// addedBy reports whether keywords that match the suite also enable it. Unlike in OpenSSL, a suite
// without forward secrecy has to be requested by its name or its key exchange.
func (c *cipher) addedBy(keywords []string) bool {
	return !strings.HasPrefix(c.groups, staticRSA) ||
		slices.ContainsFunc(keywords, func(k string) bool { return k == "kRSA" || k == "RSA" || c.named(k) })
}

// levelRules are the exclusions among the supported suites that each security level implies.
var levelRules = map[string]string{
	"@SECLEVEL=0": "", "@SECLEVEL=1": "", "@SECLEVEL=2": "", "@STRENGTH": "",
	"@SECLEVEL=3": "!kRSA", "@SECLEVEL=4": "!kRSA:!SHA1:!AES128", "@SECLEVEL=5": "!kRSA:!SHA1:!AES128",
}

// suiteB maps the keywords that replace a whole list to their suites. Longer keywords come first.
var suiteB = [][2]string{
	{"SUITEB128C2", "ECDSA+AESGCM+AES256"}, {"SUITEB192", "ECDSA+AESGCM+AES256"},
	{"SUITEB128ONLY", "ECDSA+AESGCM+AES128"}, {"SUITEB128", "ECDSA+AESGCM"},
}

var (
	// restrictsKeys matches the cipher lists that, in OpenSSL, also restrict certificates and
	// curves.
	restrictsKeys = regexp.MustCompile(`^SUITEB|@SECLEVEL=[345]`)
	// namesCiphers matches the cipher lists that may select a suite in OpenSSL. It distinguishes
	// them from misspelled lists.
	namesCiphers = regexp.MustCompile(`AES|ALL|ARIA|CAMELLIA|CHACHA|DEFAULT|DH|DSS|HIGH|MEDIUM|PSK|RSA|SHA|SRP`)
	listCommand  = regexp.MustCompile(`@[A-Z]+(=\d)?`)
)

// normalizeRules rewrites a list as rules that consist of an operator and keywords.
func normalizeRules(list string) []string {
	for _, b := range suiteB {
		if strings.HasPrefix(list, b[0]) {
			return []string{b[1]}
		}
	}
	if rest, ok := strings.CutPrefix(list, "DEFAULT"); ok {
		list = "ALL:" + rest
	}
	// Commands and exclusions need no separator before them: "DEFAULT@SECLEVEL=2", "HIGH!SHA1".
	list = listCommand.ReplaceAllStringFunc(list, func(c string) string {
		if rules, ok := levelRules[c]; ok {
			return ":" + rules + ":"
		}
		return c
	})
	list = strings.ReplaceAll(list, "!", ":!")
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(":,; ", r) })
}

// parseCipherList evaluates a list in OpenSSL's language and returns the supported suites that it
// selects. Rules that only change the order have no effect, because crypto/tls chooses the order.
func parseCipherList(list string) (ids []uint16, err error) {
	enabled, banned := map[uint16]bool{}, map[uint16]bool{}
	for _, rule := range normalizeRules(list) {
		op, term := byte(0), rule
		if strings.ContainsRune("!-+", rune(rule[0])) {
			op, term = rule[0], rule[1:]
		}
		if strings.Trim(term, hostChars+"_+") != "" {
			return nil, fmt.Errorf("the rule '%s' is not supported", rule)
		}
		keywords := strings.Split(term, "+")
		for _, c := range ciphers {
			switch {
			case !c.matches(keywords):
			case op == '!':
				banned[c.id] = true
			case op == '-':
				delete(enabled, c.id)
			case op == 0 && c.addedBy(keywords):
				enabled[c.id] = true
			}
		}
	}
	ids = []uint16{} // nil would select the defaults of crypto/tls
	for _, c := range ciphers {
		if enabled[c.id] && !banned[c.id] {
			ids = append(ids, c.id)
		}
	}
	return ids, nil
}
