// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"
)

// maxDecimalDigits is the precision of Arrow's widest decimals.
const maxDecimalDigits = 76

// CommonSchema returns a schema that holds the rows of both. The columns of a, which may be nil, come first.
func CommonSchema(a, b *Schema) (*Schema, error) {
	if a == nil {
		return b, nil
	}
	root, err := commonField(a.root, b.root, "")
	if err != nil {
		return nil, err
	}
	for _, s := range []*Schema{a, b} {
		if root.hasTypeOf(s.root) {
			return &Schema{root: root, metadata: s.metadata, isPlain: s.isPlain}, nil
		}
	}
	return &Schema{root: root, metadata: slices.DeleteFunc(slices.Clone(a.metadata), describesColumns)}, nil
}

func commonField(a, b *field, path string) (common *field, err error) {
	switch {
	case a.isStoredLike(b):
		common = new(*a)
		common.arrow = commonArrowType(a, b)
	case a.arrow.id == arrowNull, a.hasNoValues && !b.hasNoValues:
		common = b.withNulls()
	case b.hasNoValues:
		common = a.withNulls()
	case a.kind != b.kind:
	case a.kind == leafField:
		common = widerLeaf(a, b)
	default:
		common, err = commonGroup(a, b, path)
	}
	if common == nil {
		return nil, cmp.Or(err, conflictError(path, a, b))
	}
	common.name, common.nullable, common.hasNoValues = a.name, a.nullable || b.nullable, a.hasNoValues && b.hasNoValues
	return common, nil
}

// CheckNotWidened returns a ConflictError if a common schema stores one of the columns of part in another type.
func CheckNotWidened(part, common *Schema) error { return checkNotWidened(part.root, common.root, "") }

func checkNotWidened(f, common *field, path string) (err error) {
	if f.kind == leafField && !f.isStoredLike(common) {
		return conflictError(path, f, common)
	}
	for i, child := range f.children {
		if other := common.matchingChild(i, child.name); other != nil {
			err = cmp.Or(err, checkNotWidened(child, other, childPath(path, f, child)))
		}
	}
	return err
}

// ConflictError says that no type holds the values of two parts.
type ConflictError struct {
	// Column is a path such as boxes[].label.
	Column string
	types  [2]string
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("the column %q is %.200s in one part and %.200s in another: give it the same type in all rows", e.Column, e.types[0], e.types[1])
}

func conflictError(path string, a, b *field) error {
	return &ConflictError{Column: path, types: [2]string{a.String(), b.String()}}
}

// commonArrowType is for leaves that are stored alike.
func commonArrowType(a, b *field) arrowType {
	if a.arrow.equal(b.arrow) || a.arrow.id == arrowDuration {
		return a.arrow
	}
	return arrowTypeOf(&a.element)
}

func commonGroup(a, b *field, path string) (*field, error) {
	common := *a
	common.children = nil
	for i, child := range a.children {
		other := b.matchingChild(i, child.name)
		if other == nil {
			common.children = append(common.children, child.withNulls())
			continue
		}
		merged, err := commonField(child, other, childPath(path, a, child))
		if err != nil {
			return nil, err
		}
		common.children = append(common.children, merged)
	}
	for i, child := range b.children {
		if a.matchingChild(i, child.name) == nil {
			common.children = append(common.children, child.withNulls())
		}
	}
	if !a.arrow.equal(b.arrow) {
		common.arrow = arrowType{id: [...]byte{structField: arrowStruct, listField: arrowList, mapField: arrowMap}[a.kind]}
	}
	return &common, nil
}

// childPath names a field for errors, as in boxes[].label.
func childPath(path string, parent, child *field) string {
	if parent.kind == listField {
		return path + "[]"
	}
	return strings.TrimPrefix(path+"."+child.name, ".")
}

// widerLeaf returns a new leaf that holds the values of both, or nil.
func widerLeaf(a, b *field) *field {
	x, y := valueTypeOf(a), valueTypeOf(b)
	if cmp.Or(cmp.Compare(x.id, y.id), cmp.Compare(x.numbers[0], y.numbers[0])) > 0 {
		a, b, x, y = b, a, y, x // of two of one kind, b now has more bits or the finer unit
	}
	wider := *b
	wider.arrow = y
	switch [2]byte{x.id, y.id} {
	case [2]byte{arrowInt, arrowInt}:
		if x.numbers[1] == y.numbers[1] {
			return &wider
		}
		// An unsigned integer needs twice its bits.
		if size := max(x.numbers[0]<<(1-x.numbers[1]), y.numbers[0]<<(1-y.numbers[1])); size < 64 {
			return newLeaf(format.Int32, &format.IntType{BitWidth: int8(size), IsSigned: true})
		}
		return newLeaf(format.Int64, nil)
	case [2]byte{arrowInt, arrowFloat}:
		return newLeaf(format.Double, nil)
	case [2]byte{arrowFloat, arrowFloat}, [2]byte{arrowDuration, arrowDuration}, [2]byte{arrowTime, arrowTime}:
		return &wider
	case [2]byte{arrowTimestamp, arrowTimestamp}:
		if x.zone != y.zone || a.element.Type != b.element.Type {
			return nil
		}
		if a.arrow.zone == b.arrow.zone {
			wider.arrow.zone = a.arrow.zone
		}
		return &wider
	case [2]byte{arrowDecimal, arrowDecimal}:
		scale := max(x.numbers[1], y.numbers[1])
		if digits := scale + max(x.numbers[0]-x.numbers[1], y.numbers[0]-y.numbers[1]); digits <= maxDecimalDigits {
			return newLeaf(format.FixedLenByteArray, &format.DecimalType{Precision: digits, Scale: scale})
		}
	case [2]byte{arrowBinary, arrowFixedBinary}, [2]byte{arrowFixedBinary, arrowFixedBinary}:
		return newLeaf(format.ByteArray, nil)
	}
	return nil
}

// valueTypeOf says what the stored values of a leaf mean. Only Arrow knows that an integer is a duration.
func valueTypeOf(leaf *field) arrowType {
	if leaf.arrow.id == arrowDuration {
		return leaf.arrow
	}
	return arrowTypeOf(&leaf.element)
}
