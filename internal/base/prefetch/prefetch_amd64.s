#include "textflag.h"

// func Line(at unsafe.Pointer)
TEXT ·Line(SB), NOSPLIT, $0-8
	MOVQ at+0(FP), AX
	PREFETCHT0 (AX)
	RET

// func Span(base unsafe.Pointer, offset, size int)
TEXT ·Span(SB), NOSPLIT, $0-24
	MOVQ base+0(FP), AX
	ADDQ offset+8(FP), AX
	MOVQ size+16(FP), CX
next:
	PREFETCHT0 (AX)
	ADDQ $64, AX
	SUBQ $64, CX
	JGT  next
	RET
