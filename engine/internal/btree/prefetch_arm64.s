#include "textflag.h"

// func PrefetchAddress(p uintptr, n int)
TEXT ·PrefetchAddress(SB), NOSPLIT, $0-16
	MOVD p+0(FP), R0
	MOVD n+8(FP), R1
next:
	PRFM (R0), PLDL1KEEP
	ADD  $64, R0
	SUBS $1, R1
	BNE  next
	RET
