package text

import (
	"strings"
	"testing"
)

// Indexes store these codes, so they must not change.
func TestPhoneticCodes(t *testing.T) {
	t.Parallel()
	for pair := range strings.FieldsSeq(`jon:JN john:JN smith:SM0 smyth:SM0 schmidt:XMT knight:NT night:NT
		philip:FLP filip:FLP catherine:K0RN kathryn:K0RN school:SKL laugh:LF edge:AJ nation:NXN thumb:0M
		chemistry:KMST church:XRX accident:AKST island:ALNT xavier:SF bordeaux:PRT jose:HS garçon:KRSN
		niño:NN wright:RT ginger:KNKR signal:SNL horowitz:HRTS zhao:J ab: 2024: привет:`) {
		word, want, _ := strings.Cut(pair, ":")
		if got := AppendPhonetic([]byte("~"), []byte(word)); string(got) != "~"+want {
			t.Errorf("%s: got %s, want ~%s", word, got, want)
		}
	}
}
