#include "textflag.h"

// func PrefetchAddress(p uintptr, n int)
TEXT ·PrefetchAddress(SB), NOSPLIT, $0-16
	MOVQ p+0(FP), AX
	MOVQ n+8(FP), CX
next:
	PREFETCHT0 (AX)
	ADDQ $64, AX
	DECQ CX
	JNZ  next
	RET
