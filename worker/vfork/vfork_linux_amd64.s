// SPDX-License-Identifier: Apache-2.0

#include "go_asm.h"
#include "textflag.h"

#define SYS_getrlimit  97
#define SYS_exit_group 231
#define SYS_clone3     435
#define RLIMIT_NOFILE  7

// The child runs on the stack of the parent, which waits meanwhile. It pushes nothing, and writes only the results.
TEXT ·Start(SB), NOSPLIT|NOFRAME, $0-56
	MOVB $0, failed+40(FP)
	MOVQ $0, result+48(FP)
	MOVQ calls_base+8(FP), R12
	MOVQ calls_len+16(FP), R13
	MOVQ args+0(FP), DI
	MOVQ $CloneArgs__size, SI
	MOVL $SYS_clone3, AX
	SYSCALL
	TESTQ AX, AX
	JEQ   child
	MOVQ  AX, pid+32(FP)
	RET

child:
	TESTQ R13, R13
	JEQ   fail
	MOVQ  Call_Number(R12), AX
	MOVQ  (Call_Args+0)(R12), DI
	MOVQ  (Call_Args+8)(R12), SI
	MOVQ  (Call_Args+16)(R12), DX
	MOVQ  (Call_Args+24)(R12), R10
	SYSCALL
	CMPQ  AX, Call_Want(R12)
	JNE   fail
	ADDQ  $Call__size, R12
	DECQ  R13
	JMP   child

fail:
	MOVQ AX, result+48(FP)
	MOVB $1, failed+40(FP)

exit:
	MOVL $253, DI // as the child of syscall.ForkExec
	MOVL $SYS_exit_group, AX
	SYSCALL
	JMP  exit

TEXT ·getFileLimit(SB), NOSPLIT|NOFRAME, $0-8
	MOVL $RLIMIT_NOFILE, DI
	MOVQ limit+0(FP), SI
	MOVL $SYS_getrlimit, AX
	SYSCALL
	RET
