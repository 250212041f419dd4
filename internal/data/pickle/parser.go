// SPDX-License-Identifier: Apache-2.0

package pickle

import (
	"encoding/binary"
	"math"
	"math/big"
	"slices"
	"strings"
)

// A parsed value is nil, a bool, an int64, a *big.Int, a float64, a string, or one of these.
type (
	byteString string
	tuple      []any
	// global is a class or function, as "module.name".
	global string
	// persistentID is what the pickler has put in the place of a value.
	persistentID struct{ id any }
	// object is the result of a call, with what the pickle has put into it. Lists, sets and dicts are objects too.
	object struct {
		class any
		args  tuple
		// items are the elements of a list, or in turn the keys and values of a dict.
		items  []any
		isDict bool
		state  any
	}
)

const (
	listClass global = "builtins.list"
	dictClass global = "builtins.dict"
)

// elementAt returns an element of a tuple, or zero if there is none of that type.
func elementAt[T any](t tuple, i int) (element T) {
	if i < len(t) {
		element, _ = t[i].(T)
	}
	return element
}

// parser is the stack machine of the protocols 2 to 5, as Python's pickletools describes it.
type parser struct {
	rest  string
	stack []any
	// marks are heights of the stack.
	marks     []int
	memo      []any
	isDamaged bool
}

// parse reads the pickle at the start of data, and returns what follows it. A damaged one is nil, and nothing follows.
func parse(data string) (value any, rest string) {
	p := parser{rest: data}
	for !p.isDamaged {
		opcode := byte(p.takeUint(1))
		if opcode == '.' { // STOP
			return p.pop(), p.rest
		}
		p.execute(opcode)
	}
	return nil, ""
}

// operandBytes has the size of the little-endian number that follows an opcode.
var operandBytes = [256]uint64{
	0x80: 1, 'K': 1, 0x8a: 1, 0x8c: 1, 'C': 1, 'h': 1, 'q': 1, 'M': 2,
	'J': 4, 'X': 4, 'B': 4, 'j': 4, 'r': 4, 0x95: 8, 0x96: 8,
}

func (p *parser) execute(opcode byte) {
	operand := p.takeUint(operandBytes[opcode])
	switch opcode {
	case 0x80, 0x95: // PROTO, FRAME
	case '(': // MARK
		p.marks = append(p.marks, len(p.stack))
	case 0x94, 'q', 'r': // MEMOIZE, BINPUT, LONG_BINPUT: Python numbers them in order
		top := p.pop()
		p.stack, p.memo = append(p.stack, top), append(p.memo, top)
	case 'a': // APPEND
		p.addItems(p.popMany(1), false)
	case 'e', 0x90: // APPENDS, ADDITEMS
		p.addItems(p.popToMark(), false)
	case 's': // SETITEM
		p.addItems(p.popMany(2), true)
	case 'u': // SETITEMS
		p.addItems(p.popToMark(), true)
	case 'b': // BUILD
		state := p.pop()
		p.topObject().state = state
	case '0': // POP
		p.pop()
	case '1': // POP_MARK
		p.popToMark()
	default:
		value := p.makeValue(opcode, operand)
		p.stack = append(p.stack, value)
	}
}

// makeValue returns what an opcode pushes.
func (p *parser) makeValue(opcode byte, operand uint64) any {
	switch opcode {
	case 'N': // NONE
		return nil
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		return opcode == 0x88
	case 'K', 'M', 'J': // BININT1, BININT2, BININT
		return int64(int32(operand))
	case 0x8a: // LONG1
		return parseLong(p.take(operand))
	case 'G': // BINFLOAT
		return math.Float64frombits(readUint(p.take(8), true))
	case 0x8c, 'X': // SHORT_BINUNICODE, BINUNICODE
		return p.take(operand)
	case 'C', 'B', 0x96: // SHORT_BINBYTES, BINBYTES, BYTEARRAY8
		return byteString(p.take(operand))
	case ')': // EMPTY_TUPLE
		return tuple{}
	case 0x85, 0x86, 0x87: // TUPLE1 to TUPLE3
		return p.popMany(int(opcode - 0x84))
	case 't': // TUPLE
		return p.popToMark()
	case ']', 0x8f: // EMPTY_LIST, EMPTY_SET
		return &object{class: listClass}
	case 0x91: // FROZENSET
		return &object{class: listClass, items: p.popToMark()}
	case '}': // EMPTY_DICT
		return &object{class: dictClass, isDict: true}
	case 'c': // GLOBAL
		return newGlobal(p.takeLine(), p.takeLine())
	case 0x93: // STACK_GLOBAL
		names := p.popMany(2)
		return newGlobal(elementAt[string](names, 0), elementAt[string](names, 1))
	case 'R', 0x81, 0x92: // REDUCE, NEWOBJ, NEWOBJ_EX
		if opcode == 0x92 {
			p.pop() // arguments by name
		}
		call := p.popMany(2)
		return &object{class: elementAt[any](call, 0), args: elementAt[tuple](call, 1)}
	case 'Q': // BINPERSID
		return &persistentID{p.pop()}
	case 'h', 'j': // BINGET, LONG_BINGET
		if operand < uint64(len(p.memo)) {
			return p.memo[operand]
		}
	}
	p.isDamaged = true
	return nil
}

// newGlobal leaves out the submodules, between which libraries move their functions.
func newGlobal(module, name string) global {
	const longerThanAllKnown = 100
	if len(module)+len(name) > longerThanAllKnown {
		return ""
	}
	library, _, _ := strings.Cut(module, ".")
	return global(library + "." + name)
}

// parseLong reads an integer in two's complement, little endian.
func parseLong(data string) any {
	b := []byte(data)
	slices.Reverse(b)
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	if n.IsInt64() {
		return n.Int64()
	}
	return n
}

// readUint reads up to 8 bytes.
func readUint(data string, isBigEndian bool) uint64 {
	var b [8]byte
	n := copy(b[:], data)
	if isBigEndian {
		slices.Reverse(b[:n])
	}
	return binary.LittleEndian.Uint64(b[:])
}

func (p *parser) take(n uint64) (taken string) {
	if n > uint64(len(p.rest)) {
		p.isDamaged = true
		return ""
	}
	taken, p.rest = p.rest[:n], p.rest[n:]
	return taken
}

func (p *parser) takeUint(n uint64) uint64 { return readUint(p.take(n), false) }

func (p *parser) takeLine() (line string) {
	line, p.rest, _ = strings.Cut(p.rest, "\n")
	return line
}

func (p *parser) pop() (top any) {
	last := len(p.stack) - 1
	if last < 0 {
		p.isDamaged = true
		return nil
	}
	top, p.stack = p.stack[last], p.stack[:last]
	return top
}

func (p *parser) popMany(n int) (popped tuple) {
	height := len(p.stack) - n
	if n < 0 || height < 0 {
		p.isDamaged = true
		return nil
	}
	popped, p.stack = slices.Clone(p.stack[height:]), p.stack[:height]
	return popped
}

func (p *parser) popToMark() tuple {
	last := len(p.marks) - 1
	if last < 0 {
		p.isDamaged = true
		return nil
	}
	n := len(p.stack) - p.marks[last]
	p.marks = p.marks[:last]
	return p.popMany(n)
}

func (p *parser) topObject() *object {
	top, ok := p.pop().(*object)
	if !ok {
		top, p.isDamaged = &object{}, true
	}
	p.stack = append(p.stack, top)
	return top
}

func (p *parser) addItems(items []any, isDict bool) {
	top := p.topObject()
	top.items, top.isDict = append(top.items, items...), isDict
}
