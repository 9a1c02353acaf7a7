package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// cipher is a supported cipher suite of TLS 1.2 and earlier.
type cipher struct {
	name string // OpenSSL's
	id   uint16
	// groups are the keywords of OpenSSL's list language that match the suite, besides ALL and HIGH.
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

// parseCipherList evaluates a list in OpenSSL's language and returns the supported suites that it
// selects. Rules that only change the order have no effect, because crypto/tls chooses the order.
func parseCipherList(list string) (ids []uint16, err error) {
	enabled, banned := map[uint16]bool{}, map[uint16]bool{}
	if rest, ok := strings.CutPrefix(list, "DEFAULT"); ok {
		list = "ALL:" + rest
	}
	// A command needs no separator before it: "DEFAULT@SECLEVEL=2".
	list = strings.ReplaceAll(list, "@", ":@")
	for rule := range strings.FieldsFuncSeq(list, func(r rune) bool { return strings.ContainsRune(":,; ", r) }) {
		if slices.Contains([]string{"@STRENGTH", "@SECLEVEL=0", "@SECLEVEL=1", "@SECLEVEL=2"}, rule) {
			continue
		}
		op, term := byte(0), rule
		if strings.ContainsRune("!-+", rune(rule[0])) {
			op, term = rule[0], rule[1:]
		}
		// Higher security levels and Suite B also restrict certificates, which is not enforced here.
		if strings.Trim(term, hostChars+"_+") != "" || strings.HasPrefix(term, "SUITEB") {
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
