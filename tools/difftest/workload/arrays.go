package workload

// arrayTemplates are the templates of the arrays family. The long runs, and the occasional large
// value, make Cairn spread an array over sub-keys. Arrays never use the keys of other families,
// because those keys are passed to DEBUG DIGEST-VALUE.
var arrayTemplates = []string{
	"7 @8 ARSET <array> <position> <cell>+",
	"1 @8 (ARSET <array> <position>|ARINSERT <array>|ARRING <ring> <ringsize>) <cell>{200}",
	"4 @8 ARMSET <array> (<position> <cell>)+",
	"4 @8 ARINSERT <array> <cell>+",
	"9 @8 ARRING <ring> <ringsize> <cell>{6}",
	"1 @8 ARRING <array> <ringsize> <cell>+",
	"3 @8 ARSEEK (<array>|<ring>) <position>",
	"4 @8 ARDEL (<array>|<ring>) <position>+",
	"3 @8 ARDELRANGE (<array>|<ring>) (<position> <position>)+",
	"4 @8 ARGET <array> <position>",
	"2 @8 ARMGET <array> <position>+",
	"4 @8 (ARLEN|ARCOUNT|ARNEXT) (<array>|<ring>)",
	"2 @8 ARINFO (<array>|<ring>) [FULL]",
	"4 @8 ARGETRANGE (<array>|<ring>) <position> <position>",
	"4 @8 ARSCAN (<array>|<ring>) <position> <position> [LIMIT <few>]",
	"4 @8 ARLASTITEMS (<array>|<ring>) <few> [REV]",
	"8 @8 AROP <array> <position> <position> (SUM|SUM|MIN|MAX|AND|OR|XOR|USED|MATCH <item>)",
	"8 @8 ARGREP <array> (- <plus>|<plus> -|<position> <plus>|<position> <position>) (EXACT <cell>|MATCH <item>|GLOB <arrayglob>|RE <regexp>)+ (AND|OR|LIMIT <few>|WITHVALUES|NOCASE)*",
	"1 @8 (ARGET|ARSEEK|ARDEL|ARLASTITEMS|ARMGET) <any> <position>",
	"1 @8 (ARSCAN|ARGETRANGE|ARDELRANGE) <any> <position> <position>",
	"1 @8 SETNX (<array>|<ring>) <item>",
	"2 @8 (TYPE|TTL|PERSIST|DUMP|OBJECT ENCODING|LLEN|GET|DEL) (<array>|<ring>)",
	"2 @8 (COPY <array> <ring> [REPLACE]|RENAME <ring> <array>|EXPIRE (<array>|<ring>) <seconds>)",
	"1 @8 SCAN 0 COUNT 100000 TYPE array",
}

// positions holds indexes at the edges of Redis's slices and of the integer types, and unusual
// spellings.
var positions = []string{
	"0", "4095", "4096", "8388608", "4294967296", "9223372036854775807", "9223372036854775808", "18446744073709551612",
	"18446744073709551613", "18446744073709551614", "18446744073709551614", "18446744073709551615", "18446744073709551616",
	"-1", "-2", "-02", " -3", "-9223372036854775809", "-0", "+1", "01", " 1", "1 ", "1\x00x", "0x1", "", "abc",
}

// cells holds values at the edges of Redis's encodings of array elements.
var cells = []string{
	"2.5", "1.0", "-0.0", "0.001", "0.002", "0.0625", "0.000244140625", "1234567.1234567", "100000000000000000.0", "1.50",
	"2305843009213693951", "2305843009213693952", "-2305843009213693952", "-2305843009213693953",
	"seven77", "eight888", "A", "Hello World", "a\nb", "é", "É", "\xff",
}

// regexps holds patterns that mean the same to Redis and to Cairn. In Redis, $ also matches before
// a zero byte, so the patterns use $ only after text that does not start any value with a zero
// byte.
var regexps = []string{
	"a", "^hello world$", "^.", `^.\xa9`, "a.b", "^[0-9]+", `^-?\d+\.\d*$`, "hello|seven", "(e){3,}", "[^a-z]", "^[[:alpha:]]{2}", `\bw`, `\w\s\w`,
	"é", `\xff`, "", "(", "[", "a{2,1}", `(a)\1`, "[b-a]", `\`,
}
