#include "textflag.h"

// func Line(at unsafe.Pointer)
TEXT ·Line(SB), NOSPLIT, $0-8
	MOVD at+0(FP), R0
	PRFM (R0), PLDL1KEEP
	RET

// func Span(base unsafe.Pointer, offset, size int)
TEXT ·Span(SB), NOSPLIT, $0-24
	MOVD base+0(FP), R0
	MOVD offset+8(FP), R1
	MOVD size+16(FP), R2
	ADD  R1, R0
next:
	PRFM (R0), PLDL1KEEP
	ADD  $64, R0
	SUBS $64, R2
	BGT  next
	RET
