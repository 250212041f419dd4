// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"
)

// gridFactor is one factor of a grid: a single free parameter, or a group of
// parameters that expressions tie together, with its valid combinations
// listed.
type gridFactor struct {
	n      uint64
	params []int // in the order of declaration
	// Groups only: combination d is words[d*stride:(d+1)*stride], with a bit
	// field for each parameter: 0 if absent, else 1 + its value number.
	// Invariant: ascending, which gives the order of declaration.
	words  []uint64
	stride int
	fields []bitField
}

type bitField struct {
	word  int
	shift uint
	mask  uint64
}

// decode writes the values of combination d.
func (u *gridFactor) decode(axes []axis, d uint64, values []Value) {
	if u.fields == nil {
		p := u.params[0]
		values[p] = axes[p].value(d)
		return
	}
	combination := u.words[int(d)*u.stride:]
	for i, f := range u.fields {
		p := u.params[i]
		if digit := combination[f.word] >> f.shift & f.mask; digit == 0 {
			values[p] = Value{}
		} else {
			values[p] = axes[p].value(digit - 1)
		}
	}
}

// maxWork bounds the enumeration of one space, in evaluations of an expression node (about
// 10 ns each). Expressions of 4 KiB over MaxCombinations would otherwise keep a coordinator
// busy for minutes.
const maxWork = 1 << 28

// maxWords bounds the memory of one group, 128 MiB: a combination of very
// many parameters takes more than one word.
const maxWords = 4 * MaxCombinations

// enumerator lists the valid combinations of one group.
type enumerator struct {
	*spaceBuilder
	factor gridFactor
	order  []int // the group, each parameter after those that its `when` uses
	// checks[level] are the exclusions that are decided once order[level]
	// has a value.
	checks   [][]*expression
	position []int // position[p] is the index of p in factor.params
	env      []Value
	current  []uint64
	listed   int
	examined int
}

// checkSize refuses a group that is certainly too large. With conditions only the walk can
// tell.
func (e *enumerator) checkSize() error {
	product, conditional := uint64(1), false
	for _, p := range e.factor.params {
		if e.whens[p] != nil {
			conditional = true
			continue
		}
		hi, lo := bits.Mul64(product, e.axes[p].n)
		if hi != 0 || lo > MaxCombinations && !conditional {
			return e.tooManyError()
		}
		product = lo
	}
	if product > MaxCombinations {
		return e.tooManyError()
	}
	return nil
}

// blamedExpression returns the expression that errors about the group point at.
func (e *enumerator) blamedExpression() (path, src string) {
	for _, p := range e.factor.params {
		if e.exclude == "" && e.whens[p] != nil {
			return "sweep.params." + e.names[p] + ".when", e.whenSources[p]
		}
	}
	return "sweep.exclude", e.exclude
}

func (e *enumerator) tooManyError() error {
	path, src := e.blamedExpression()
	return errAt(path, src, "the expressions tie together %s, which is more than %d combinations to examine; compare fewer parameters, or ones with fewer values",
		e.formatSizes(e.factor.params), MaxCombinations)
}

// assignBitFields gives every parameter its bits, the first declared the highest.
func (e *enumerator) assignBitFields() {
	e.factor.fields = make([]bitField, len(e.factor.params))
	word, used := 0, 0
	for i, p := range e.factor.params {
		width := bits.Len64(e.axes[p].n)
		if used+width > 64 {
			word, used = word+1, 0
		}
		used += width
		e.factor.fields[i] = bitField{word: word, shift: uint(64 - used), mask: 1<<width - 1}
	}
	e.factor.stride = word + 1
	e.current = make([]uint64, e.factor.stride)
}

func (e *enumerator) setDigit(p int, digit uint64) {
	f := e.factor.fields[e.position[p]]
	e.current[f.word] = e.current[f.word]&^(f.mask<<f.shift) | digit<<f.shift
}

// walk assigns order[level] and everything after it.
func (e *enumerator) walk(level int) error {
	if level == len(e.order) {
		e.listed++
		e.factor.words = append(e.factor.words, e.current...)
		return nil
	}
	p := e.order[level]
	if w := e.whens[p]; w != nil {
		if err := e.spendBudget(w.nodes); err != nil {
			return err
		}
		if !w.isTrue(e.env) {
			e.setDigit(p, 0)
			e.env[p] = Value{}
			return e.walkUnlessExcluded(level)
		}
	}
	for d := range e.axes[p].n {
		e.setDigit(p, d+1)
		e.env[p] = e.axes[p].value(d)
		if err := e.walkUnlessExcluded(level); err != nil {
			return err
		}
	}
	e.env[p] = Value{}
	return nil
}

// walkUnlessExcluded continues with the next level unless an exclusion holds.
func (e *enumerator) walkUnlessExcluded(level int) error {
	if err := e.spendBudget(4); err != nil {
		return err
	}
	if level == len(e.order)-1 {
		if e.examined++; e.examined > MaxCombinations || len(e.factor.words) > maxWords {
			return e.tooManyError()
		}
	}
	for _, x := range e.checks[level] {
		if err := e.spendBudget(x.nodes); err != nil {
			return err
		}
		if x.isTrue(e.env) {
			return nil
		}
	}
	return e.walk(level + 1)
}

func (e *enumerator) spendBudget(n int) error {
	if e.budget -= n; e.budget < 0 {
		path, src := e.blamedExpression()
		return errAt(path, src, "is too expensive to evaluate for the combinations of %s; make it shorter, or compare fewer parameters", e.formatSizes(e.factor.params))
	}
	return nil
}

// sortCombinations restores the order of declaration after a walk in the order of the
// conditions.
func (e *enumerator) sortCombinations() {
	if e.factor.stride == 1 {
		slices.Sort(e.factor.words)
		return
	}
	sort.Sort(&combinationSorter{words: e.factor.words, stride: e.factor.stride})
}

// combinationSorter sorts combinations of more than one word.
type combinationSorter struct {
	words  []uint64
	stride int
}

func (w *combinationSorter) at(i int) []uint64 { return w.words[i*w.stride : (i+1)*w.stride] }

func (w *combinationSorter) Len() int { return len(w.words) / w.stride }

func (w *combinationSorter) Less(i, j int) bool {
	return slices.CompareFunc(w.at(i), w.at(j), cmp.Compare[uint64]) < 0
}

func (w *combinationSorter) Swap(i, j int) {
	a, b := w.at(i), w.at(j)
	for k := range a {
		a[k], b[k] = b[k], a[k]
	}
}
