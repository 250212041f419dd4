// SPDX-License-Identifier: Apache-2.0

#include "textflag.h"

// The address of the kernel's clock_gettime.
GLOBL kernelClock<>(SB), NOPTR, $8

// steppedClock is clock_gettime with the calling convention of C: DI is the clock, and SI
// points to the timespec.
TEXT steppedClock<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ  kernelClock<>(SB), AX
	TESTL DI, DI // CLOCK_REALTIME is 0
	JEQ   realtime
	JMP   AX

realtime:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·offset(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI) // tv_sec
	RET

// func interceptClock()
TEXT ·interceptClock(SB), NOSPLIT, $0-0
	MOVQ runtime·vdsoClockgettimeSym(SB), AX
	MOVQ AX, kernelClock<>(SB)
	LEAQ steppedClock<>(SB), AX
	MOVQ AX, runtime·vdsoClockgettimeSym(SB)
	RET
