// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"encoding/binary"
	"io"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// Of at most maxListedThreads, the oldest maxThreads are read, each to a depth of maxFrames.
	maxListedThreads = 4096
	maxThreads       = 64
	maxFrames        = 100
	// maxNameLength is in characters.
	maxNameLength = 1024
	// maxTries is how often a stack is read that changes meanwhile.
	maxTries = 20
)

// Offsets that all versions share, in bytes.
const (
	objectType   = 8
	objectLength = 16
	bytesData    = 32
	stringState  = 32
)

// interpreter is CPython in another process.
type interpreter struct {
	mem   *memory
	minor uint64
	// The addresses of _PyRuntime and PyCode_Type.
	runtime, codeType uint64
	layout            layout
}

// findInterpreter returns nil if none of the files is Python.
func findInterpreter(process io.ReaderAt, files [][]mapping) *interpreter {
	for _, file := range files {
		symbols := readSymbolTable(&memory{file: process}, file)
		if runtime := symbols.findSymbol("_PyRuntime"); runtime != 0 {
			return &interpreter{mem: symbols.mem, minor: findMinorVersion(symbols), runtime: runtime, codeType: symbols.findSymbol("PyCode_Type")}
		}
	}
	return nil
}

// readThreads returns the stacks, the oldest thread first. A later thread that cannot be read is left out.
func (p *interpreter) readThreads() (stacks []*volleyv1.ThreadStack, err error) {
	p.layout, err = readLayout(p.mem, p.runtime, p.minor)
	if err != nil {
		return nil, err
	}
	threads, err := readUntilWhole(p.mem, p.listThreads)
	if err != nil {
		return nil, err
	}
	for i, thread := range threads {
		stack, err := readUntilWhole(p.mem, func() *volleyv1.ThreadStack { return p.readStack(thread) })
		if err != nil && i == 0 {
			return nil, err
		}
		if err == nil && len(stack.GetFrames()) > 0 {
			stacks = append(stacks, stack)
		}
	}
	return stacks, nil
}

func readUntilWhole[T any](mem *memory, read func() T) (result T, err error) {
	for range maxTries {
		mem.err = nil
		result = read()
		if mem.err == nil {
			break
		}
	}
	return result, mem.err
}

func (p *interpreter) listThreads() (threads []uint64) {
	main := p.mem.readWord(p.runtime + p.layout.interpreters + 8)
	if main == 0 {
		return nil // it is starting or exiting
	}
	for t := p.mem.readWord(main + p.layout.threads); t != 0 && len(threads) < maxListedThreads; t = p.mem.readWord(t + p.layout.nextThread) {
		threads = append(threads, t)
	}
	slices.Reverse(threads)
	return threads[:min(len(threads), maxThreads)]
}

func (p *interpreter) readStack(thread uint64) *volleyv1.ThreadStack {
	const firstOwnerInC = 3 // of enum _frameowner
	frame := thread
	for _, offset := range p.layout.topFrame {
		frame = p.mem.readWord(frame + offset)
	}
	stack := &volleyv1.ThreadStack{}
	for n := 0; frame != 0 && n < maxFrames; n++ {
		if p.layout.owner == 0 || p.mem.readNumber(frame+p.layout.owner, 1) < firstOwnerInC {
			stack.Frames = append(stack.Frames, p.readFrame(frame))
		}
		frame = p.mem.readWord(frame + p.layout.caller)
	}
	stack.Truncated = frame != 0
	// Since 3.13, a call of a class may go through a frame that tracebacks leave out.
	stack.Frames = slices.DeleteFunc(stack.Frames, func(f *volleyv1.StackFrame) bool { return f.GetFile() == "__init__" })
	slices.Reverse(stack.Frames)
	return stack
}

func (p *interpreter) readFrame(frame uint64) *volleyv1.StackFrame {
	const tagBits = 3 // of a _PyStackRef
	l := &p.layout
	code := p.mem.readWord(frame+l.code) &^ tagBits
	position := p.mem.readWord(frame + l.instruction)
	if p.mem.readWord(code+objectType) != p.codeType {
		p.mem.err = errChanged
	}
	instruction := int(int32(position))
	if l.bytecode != 0 {
		instruction = int(position-code-l.bytecode) / 2
	}
	table := p.mem.readWord(code + l.lineTable)
	lines := findLineOffset(p.minor, p.mem.readBytes(table+bytesData, p.mem.readWord(table+objectLength)), instruction)
	return &volleyv1.StackFrame{
		File:     p.readString(p.mem.readWord(code + l.file)),
		Function: p.readString(p.mem.readWord(code + l.function)),
		Line:     uint32(max(int(p.mem.readNumber(code+l.firstLine, 4))+lines, 0)),
	}
}

// readString returns a str as valid UTF-8.
func (p *interpreter) readString(object uint64) string {
	const (
		compactBit = 1 << 5
		asciiBit   = 1 << 6
	)
	state := p.mem.readNumber(object+stringState, 1)
	width := state >> 2 & 7
	if state&compactBit == 0 || width == 0 {
		return "?"
	}
	headers := [2]uint64{40, 56} // the sizes of PyASCIIObject and PyCompactUnicodeObject
	if p.minor < 12 {
		headers = [2]uint64{48, 72}
	}
	data := object + headers[1]
	if state&asciiBit != 0 {
		data = object + headers[0]
	}
	var text []rune
	for character := range slices.Chunk(p.mem.readBytes(data, width*min(p.mem.readWord(object+objectLength), maxNameLength)), int(width)) {
		var b [4]byte
		copy(b[:], character)
		text = append(text, rune(binary.LittleEndian.Uint32(b[:])))
	}
	return string(text)
}
