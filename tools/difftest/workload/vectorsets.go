package workload

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// vectorSetTemplates are the templates of the vectorsets family. Each key has its own
// representation, and is not used by other families, whose keys are passed to DUMP and DEBUG
// DIGEST-VALUE. VSIM always has TRUTH, because Redis's graph search is approximate.
var vectorSetTemplates = []string{
	"9 @8 VADD <vq8> " + vector + " <velement> [Q8] [SETATTR <attributes>]",
	"5 @8 VADD <vf32> " + vector + " <velement> NOQUANT M 8 [EF 50] [SETATTR <attributes>]",
	"5 @8 VADD <vbin> " + vector + " <velement> BIN [SETATTR <attributes>]",
	"5 @8 VADD <vreduced> REDUCE 3 " + vector + " <velement> [SETATTR <attributes>]",
	"1 @8 VADD <vq8> (VALUES 0|VALUES 1 x|FP32 abc|REDUCE 9 VALUES 1 1|VECTOR 1) <velement>",
	"1 @8 VADD <vq8> " + vector + " <velement> (M 3|EF 0|EF|OTHER)",
	"3 @8 VREM <vectors> <velement>",
	"3 @8 VSETATTR <vectors> <velement> (<attributes>|<noattributes>)",
	"4 @8 (VGETATTR|VISMEMBER) <vectors> <velement>",
	"5 @8 VEMB <vectors> <velement> [RAW]",
	"2 @8 VLINKS <vectors> <velement> [WITHSCORES]",
	"3 @8 (VCARD|VDIM|VINFO|TYPE|OBJECT ENCODING) <vectors>",
	"2 @8 VRANDMEMBER <vectors> [<vcount>]",
	"4 @8 VRANGE <vectors> <vbound> <vbound> [<vcount>]",
	"9 @8 VSIM <vectors> " + similarTo + " WITHSCORES TRUTH [WITHATTRIBS] [COUNT <vcount>] [EF 100] [NOTHREAD]",
	"9 @8 VSIM <vectors> " + similarTo + " WITHSCORES TRUTH COUNT 100 FILTER <vfilter> [FILTER-EF 1000]",
	"2 @8 VSIM <vectors> " + similarTo + " TRUTH [WITHSCORES] [WITHATTRIBS] EPSILON (0.1234|0.4321|2|0)",
	"1 @8 VSIM <vectors> VALUES 2 1 1 TRUTH",
	"1 @8 (VCARD|VDIM|VINFO|VRANDMEMBER) <key>",
}

const (
	vector    = "(VALUES 5 <component> <component> <component> <component> <component>|FP32 <vblob>)"
	similarTo = "(ELE <velement>|" + vector + ")"
)

var vectorBlobs = []string{
	"\x00\x00\x80\x3f\x00\x00\x00\x40\x00\x00\x40\xc0\xcd\xcc\xcc\x3d\x00\x00\x00\x00",
	"\x9a\x99\x19\xbf\x00\x00\x20\x41\x00\x00\x80\x3e\x00\x00\x80\xbf\x00\x00\xa0\x40",
}

var vectorAttributes = []string{
	`{"n":1,"s":"abc"}`, `{"n":2.5,"s":"","tags":["x","y",3]}`, `{ "s" : "5", "n" : -3, "ok" : true }`, `{"o":{"n":7},"n":null,"ok":false}`,
	`{"tags":[],"n":"2"}`, `{}`, "not JSON", `{"n":4, truncated`,
}

var vectorFilters = []string{
	"1", "0", ".n", "!.n", ".n > 1", ".n <= 2 and .s", ".n == 2 || .ok", "not .ok", `.s == "abc"`, `.s != 'abc'`, ".s == 5", `"b" in .s`,
	`"x" in .tags`, "3 in .tags", ".n in [1, 2, -3]", `.s in ["5", "abc"]`, ".n * 2 + 1 >= 3", "(.n - 1) / 2 < 0", ".n % 2 == 1",
	".n ** 2 > 4", ".n == null", ".o", ".missing or 1", ".n >", "(.n", "",
}

// components returns the valid components of the vector in a VADD or VSIM command.
func components(args []string) (v []float64) {
	for i := 2; i+1 < len(args); i++ {
		switch strings.ToLower(args[i]) {
		case "fp32":
			for p := []byte(args[i+1]); len(p) >= 4; p = p[4:] {
				v = append(v, float64(math.Float32frombits(binary.LittleEndian.Uint32(p))))
			}
		case "values":
			for _, arg := range args[i+2:] {
				x, err := strconv.ParseFloat(arg, 64)
				if err != nil {
					break
				}
				v = append(v, x)
			}
		}
	}
	return v
}
