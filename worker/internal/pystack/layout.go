// SPDX-License-Identifier: Apache-2.0

package pystack

import "errors"

// layout has offsets in CPython's structures, in bytes. They are the same on amd64 and arm64, and come from offsetof
// with the headers of each version.
type layout struct {
	interpreters uint64 // _PyRuntimeState.interpreters.head, which `main` follows
	threads      uint64 // PyInterpreterState.threads.head
	nextThread   uint64 // PyThreadState.next
	// topFrame leads from a PyThreadState to its innermost frame, through one pointer or two.
	topFrame []uint64
	// Of a frame. owner is 0 where all frames are those of Python code.
	caller, code, instruction, owner uint64
	// Of a PyCodeObject. bytecode is 0 where a frame's instruction is a number, and no pointer.
	file, function, lineTable, firstLine, bytecode uint64
}

// layouts is by the minor version of Python 3. From firstSelfDescribing on, each number is the position of the offset in
// _Py_DebugOffsets, with which _PyRuntime begins.
var layouts = map[uint64]layout{
	8:  {32, 8, 8, []uint64{24}, 24, 32, 104, 0, 104, 112, 120, 40, 0},
	9:  {32, 8, 8, []uint64{24}, 24, 32, 104, 0, 104, 112, 120, 40, 0},
	10: {32, 8, 8, []uint64{24}, 24, 32, 96, 0, 104, 112, 120, 40, 0},
	11: {40, 16, 8, []uint64{56, 8}, 48, 32, 56, 0, 112, 120, 136, 72, 184},
	12: {40, 72, 8, []uint64{56, 0}, 8, 0, 56, 70, 112, 120, 136, 68, 192},
	13: {40, 72, 168, []uint64{184}, 232, 240, 248, 264, 280, 288, 304, 312, 344},
	14: {40, 72, 192, []uint64{208}, 256, 264, 272, 288, 320, 328, 344, 352, 384},
	15: {40, 72, 192, []uint64{208}, 320, 328, 336, 352, 384, 392, 408, 416, 448},
}

const (
	firstSelfDescribing = 13
	// freeThreadedFlag is a position in _Py_DebugOffsets.
	freeThreadedFlag = 16
)

var errUnknownPython = errors.New("only the stacks of CPython 3.8 to 3.15 with the GIL can be read")

// findMinorVersion tells versions before 3.11 by a function that each has added.
func findMinorVersion(symbols *symbolTable) uint64 {
	switch version := symbols.findSymbol("Py_Version"); {
	case version != 0:
		return symbols.mem.readNumber(version+2, 1)
	case symbols.findSymbol("Py_NewRef") != 0:
		return 10
	case symbols.findSymbol("PyFrame_GetCode") != 0:
		return 9
	case symbols.findSymbol("Py_RunMain") != 0:
		return 8
	}
	return 7 // the first with _PyRuntime
}

func readLayout(mem *memory, runtime, minor uint64) (layout, error) {
	l, isKnown := layouts[minor]
	switch {
	case !isKnown:
		return l, errUnknownPython
	case minor < firstSelfDescribing:
		return l, nil
	case mem.readWord(runtime+freeThreadedFlag) != 0:
		return l, errUnknownPython
	}
	l.topFrame = []uint64{mem.readWord(runtime + l.topFrame[0])}
	for _, offset := range []*uint64{
		&l.interpreters, &l.threads, &l.nextThread, &l.caller, &l.code, &l.instruction, &l.owner, &l.file, &l.function, &l.lineTable, &l.firstLine, &l.bytecode,
	} {
		*offset = mem.readWord(runtime + *offset)
	}
	return l, mem.err
}
