// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

func nodeAt(path string) (deviceNode, bool) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR {
		return deviceNode{}, false
	}
	return deviceNode{unix.Major(st.Rdev), unix.Minor(st.Rdev)}, true
}

// unhiddenWarning logs once that device nodes cannot be hidden.
type unhiddenWarning struct {
	log    *slog.Logger
	once   sync.Once
	mu     sync.Mutex
	reason error
}

func (w *unhiddenWarning) setCause(err error) {
	w.mu.Lock()
	w.reason = err
	w.mu.Unlock()
	w.warn()
}

func (w *unhiddenWarning) warn() {
	w.once.Do(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.log.Warn("GPU isolation is not enforced: without a device cgroup, tasks can open GPUs outside CUDA_VISIBLE_DEVICES", "reason", w.reason)
	})
}

// The instructions of a BPF program, as the kernel's bpf.h has them.
const (
	bpfLoadWord  = 0x61 // dst = *(u32 *)(src + off)
	bpfAndConst  = 0x57 // dst &= imm
	bpfJumpNot   = 0x55 // if dst != imm goto off
	bpfJump      = 0x05 // goto off
	bpfMoveConst = 0xb7 // dst = imm
	bpfExit      = 0x95
)

type bpfInsn struct {
	code byte
	regs byte // dst, and src in the upper half
	off  int16
	imm  int32
}

// nodeProgram is a program for the device hook of a cgroup that denies the nodes and allows all others.
// Its input is {type and access, major, minor}, 32 bits each.
func nodeProgram(nodes []deviceNode) []bpfInsn {
	const (
		context = 1 << 4 // register 1, as source
		charDev = 2
	)
	p := []bpfInsn{
		{code: bpfLoadWord, regs: 2 | context, off: 0},
		{code: bpfAndConst, regs: 2, imm: 0xffff},
		{code: bpfLoadWord, regs: 3 | context, off: 4},
		{code: bpfLoadWord, regs: 4 | context, off: 8},
		{code: bpfJumpNot, regs: 2, off: int16(3 * len(nodes)), imm: charDev},
	}
	for i, n := range nodes {
		left := int16(3 * (len(nodes) - 1 - i))
		p = append(p,
			bpfInsn{code: bpfJumpNot, regs: 3, off: 2, imm: int32(n.major)},
			bpfInsn{code: bpfJumpNot, regs: 4, off: 1, imm: int32(n.minor)},
			bpfInsn{code: bpfJump, off: left + 2})
	}
	return append(p,
		bpfInsn{code: bpfMoveConst, regs: 0, imm: 1},
		bpfInsn{code: bpfExit},
		bpfInsn{code: bpfMoveConst, regs: 0, imm: 0},
		bpfInsn{code: bpfExit})
}

// maxHidden keeps the jumps of the program within their 16 bits.
const maxHidden = 4096

// hideNodes attaches the program to a v2 cgroup, with which it is removed. Programs on ancestor
// cgroups, such as a service manager's, still apply.
func hideNodes(dir string, nodes []deviceNode) error {
	if len(nodes) > maxHidden {
		return fmt.Errorf("%d device nodes are more than %d", len(nodes), maxHidden)
	}
	insns := nodeProgram(nodes)
	license := []byte("Apache-2.0\x00")
	load := struct {
		kind, count uint32
		insns       uint64
		license     uint64
		_           [96]byte
	}{kind: unix.BPF_PROG_TYPE_CGROUP_DEVICE, count: uint32(len(insns)), insns: pointer(&insns[0]), license: pointer(&license[0])}
	prog, err := bpf(unix.BPF_PROG_LOAD, unsafe.Pointer(&load), unsafe.Sizeof(load))
	runtime.KeepAlive(insns)
	runtime.KeepAlive(license)
	if err != nil {
		return os.NewSyscallError("bpf program", err)
	}
	defer unix.Close(int(prog)) //nolint:errcheck // attached, it stays
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(fd) //nolint:errcheck // a directory
	attach := struct{ target, prog, kind, flags uint32 }{uint32(fd), uint32(prog), unix.BPF_CGROUP_DEVICE, unix.BPF_F_ALLOW_MULTI}
	_, err = bpf(unix.BPF_PROG_ATTACH, unsafe.Pointer(&attach), unsafe.Sizeof(attach))
	return os.NewSyscallError("bpf attach", err)
}

func pointer[T any](p *T) uint64 { return uint64(uintptr(unsafe.Pointer(p))) }

func bpf(cmd uintptr, attr unsafe.Pointer, size uintptr) (uintptr, error) {
	for {
		r, _, e := unix.Syscall(unix.SYS_BPF, cmd, uintptr(attr), size)
		switch {
		case e == 0:
			return r, nil
		case errors.Is(e, unix.EAGAIN) || errors.Is(e, unix.EINTR):
		default:
			return 0, e
		}
	}
}
