// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"fmt"
	"slices"
)

// columnPlan says how a leaf of a wider schema is made from a part.
type columnPlan struct {
	path   string
	target *field
	// source is the leaf that has its values. If isMissing, it only says which of the structs and lists
	// around the target are there, and is nil for a whole column.
	source    *field
	isMissing bool
	// definitions has the target's level for each level of the source. The last one stands for all higher ones.
	definitions []byte
	// These are the highest levels of the target that can occur.
	repetition, definition byte
	// convert is nil if the values stay as they are.
	convert valueConverter
}

// appendColumnPlans appends a plan for each leaf of to. from may be nil. at is the plan as far as their parents go.
func appendColumnPlans(plans []columnPlan, from, to *field, at columnPlan) ([]columnPlan, error) {
	if from == nil || from.hasNoValues && !from.isStoredLike(to) {
		if from == nil && !to.nullable {
			return nil, fmt.Errorf("a part lacks the column %q", at.path)
		}
		at.isMissing = true
		at.addLevel()
		return append(plans, slices.Repeat([]columnPlan{at}, len(to.appendLeaves(nil, leafColumn{})))...), nil
	}
	if from.kind != to.kind || from.nullable && !to.nullable {
		return nil, conflictError(at.path, from, to)
	}
	if from.nullable {
		at.addLevel()
	}
	if to.nullable {
		at.definition++
	}
	at.source, at.target = from.firstLeaf(), to
	if to.kind != structField {
		at.addLevel() // of a value, or of an empty list
	}
	if to.kind == leafField {
		if !from.isStoredLike(to) {
			at.convert = newValueConverter(from, to)
			if at.convert == nil {
				return nil, conflictError(at.path, from, to)
			}
		}
		return append(plans, at), nil
	}
	if to.isCollection() {
		at.repetition, at.definition = at.repetition+1, at.definition+1
	}
	return appendPlansOfChildren(plans, from, to, at)
}

func appendPlansOfChildren(plans []columnPlan, from, to *field, at columnPlan) (_ []columnPlan, err error) {
	path := at.path
	for i, child := range to.children {
		at.path = childPath(path, to, child)
		plans, err = appendColumnPlans(plans, from.matchingChild(i, child.name), child, at)
		if err != nil {
			return nil, err
		}
	}
	return plans, nil
}

// addLevel lets the next level of the source mean the level that the target has reached.
func (p *columnPlan) addLevel() { p.definitions = append(slices.Clip(p.definitions), p.definition) }

func (p *columnPlan) keepsLevels() bool {
	return !p.isMissing && len(p.definitions) == int(p.definition)+1
}

// appendCells appends to an encoded row what becomes of the cells of the source. It overwrites buffer.
func (p *columnPlan) appendCells(row []byte, c cells, buffer *cells) ([]byte, error) {
	buffer.reset()
	if !p.keepsLevels() {
		for i, repetition := range c.repetition {
			if repetition <= p.repetition {
				buffer.repetition = append(buffer.repetition, repetition)
				buffer.definition = append(buffer.definition, p.definitions[min(int(c.definition[i]), len(p.definitions)-1)])
			}
		}
		c.repetition, c.definition = buffer.repetition, buffer.definition
	}
	if p.convert != nil {
		for width := p.source.valueWidth(); len(c.values) > 0; {
			value, rest := cutValues(c.values, 1, width)
			converted, ok := p.convert(buffer.values, value)
			if !ok {
				return nil, fmt.Errorf("a value is too large to convert, and %w", conflictError(p.path, p.source, p.target))
			}
			buffer.values, c.values = converted, rest
		}
	}
	if p.convert != nil || p.isMissing {
		c.values = buffer.values
	}
	return c.appendTo(row), nil
}
