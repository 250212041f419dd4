// SPDX-License-Identifier: Apache-2.0

package pickle

import (
	"strconv"
	"strings"
)

// elementType is a dtype.
type elementType struct {
	// kind is NumPy's letter, or bfloat16.
	kind        byte
	bytes       int64
	isBigEndian bool
	// unit is that of a datetime64, such as "ms".
	unit string
}

const bfloat16 = 'E'

// array is one of NumPy, or a tensor. Without a shape it is a scalar.
type array struct {
	elementType
	// data has the elements, unless they are objects.
	data    string
	objects []any
	// offset and strides count elements. They may lead outside of the data.
	offset         int64
	shape, strides []int64
}

// maxExtent bounds the numbers in an array's description, so that the position of an element does not overflow.
const maxExtent = 1 << 26

// arrayOf returns nil for an object that is no array.
func arrayOf(o *object) *array {
	switch class, _ := o.class.(global); class {
	case "numpy.scalar":
		return newNumpyArray(elementAt[any](o.args, 1), elementAt[*object](o.args, 0), nil, false)
	case "numpy._frombuffer":
		a := newNumpyArray(elementAt[any](o.args, 0), elementAt[*object](o.args, 1), elementAt[tuple](o.args, 2), elementAt[string](o.args, 3) == "F")
		if a != nil && elementAt[string](o.args, 3) == "K" {
			return transposeArray(a, extentsOf(elementAt[tuple](o.args, 4)))
		}
		return a
	case "numpy._reconstruct":
		state, _ := o.state.(tuple)
		return newNumpyArray(elementAt[any](state, 4), elementAt[*object](state, 2), elementAt[tuple](state, 1), elementAt[bool](state, 3))
	case "torch._rebuild_tensor_v2":
		return newTensor(o.args)
	}
	return nil
}

// extentsOf returns nil if the numbers are too many or too large.
func extentsOf(numbers tuple) []int64 {
	if len(numbers) > maxDepth {
		return nil
	}
	extents := make([]int64, len(numbers))
	for i := range extents {
		extents[i] = elementAt[int64](numbers, i)
		if extents[i] < 0 || extents[i] > maxExtent {
			return nil
		}
	}
	return extents
}

func newNumpyArray(content any, dtype *object, shape tuple, isFortran bool) *array {
	a := &array{elementType: parseDtype(dtype), shape: extentsOf(shape)}
	if a.kind == 0 || a.shape == nil {
		return nil
	}
	switch content := content.(type) {
	case byteString:
		a.data = string(content)
	case *object:
		a.kind, a.objects, isFortran = 'O', content.items, false
	}
	a.strides = make([]int64, len(shape))
	stride := int64(1)
	for axis := range shape {
		if !isFortran {
			axis = len(shape) - 1 - axis
		}
		a.strides[axis], stride = stride, min(stride*a.shape[axis], maxExtent)
	}
	return a
}

func transposeArray(a *array, axes []int64) *array {
	transposed := *a
	transposed.shape, transposed.strides = nil, nil
	for _, axis := range axes {
		if axis >= int64(len(a.shape)) {
			return nil
		}
		transposed.shape, transposed.strides = append(transposed.shape, a.shape[axis]), append(transposed.strides, a.strides[axis])
	}
	return &transposed
}

// parseDtype returns zero for a type that no column has, such as complex numbers.
func parseDtype(dtype *object) elementType {
	if dtype == nil {
		return elementType{}
	}
	code := elementAt[string](dtype.args, 0) // such as f4
	if len(code) < 2 || len(code) > 8 {
		return elementType{}
	}
	state, _ := dtype.state.(tuple)
	size, _ := strconv.ParseUint(code[1:], 10, 32) // 0 is no size of a number
	t := elementType{kind: code[0], bytes: int64(size), isBigEndian: elementAt[string](state, 1) == ">"}
	unit := elementAt[tuple](elementAt[tuple](state, 8), 1)
	switch {
	case t.kind == 'U':
		t.bytes *= 4
	case t.kind == 'M' && elementAt[int64](unit, 1) == 1:
		t.unit = string(elementAt[byteString](unit, 0))
	case t.kind != 'S' && t.kind != 'O' && !strings.Contains(" b1 i1 i2 i4 i8 u1 u2 u4 u8 f2 f4 f8 ", " "+code+" "):
		return elementType{}
	}
	return t
}

var storageTypes = map[global]elementType{
	"torch.BoolStorage": {kind: 'b', bytes: 1}, "torch.ByteStorage": {kind: 'u', bytes: 1}, "torch.CharStorage": {kind: 'i', bytes: 1},
	"torch.ShortStorage": {kind: 'i', bytes: 2}, "torch.IntStorage": {kind: 'i', bytes: 4}, "torch.LongStorage": {kind: 'i', bytes: 8},
	"torch.HalfStorage": {kind: 'f', bytes: 2}, "torch.FloatStorage": {kind: 'f', bytes: 4}, "torch.DoubleStorage": {kind: 'f', bytes: 8},
	"torch.BFloat16Storage": {kind: bfloat16, bytes: 2},
}

// newTensor takes a storage, an offset, a shape and strides. The storage is a file of torch.save: five pickles, of
// which the fourth has its type, then its length in 8 bytes, and its elements.
func newTensor(args tuple) *array {
	const maxHeadBytes = 512
	storage := elementAt[*object](args, 0)
	a := &array{offset: elementAt[int64](args, 1), shape: extentsOf(elementAt[tuple](args, 2)), strides: extentsOf(elementAt[tuple](args, 3))}
	if storage == nil || a.shape == nil || len(a.strides) != len(a.shape) || a.offset < 0 || a.offset > maxExtent {
		return nil
	}
	saved := string(elementAt[byteString](storage.args, 0))
	head := saved[:min(len(saved), maxHeadBytes)]
	pickles, rest := make(tuple, 5), head
	for i := range pickles {
		pickles[i], rest = parse(rest)
	}
	if reference, ok := pickles[3].(*persistentID); ok {
		id, _ := reference.id.(tuple)
		a.elementType = storageTypes[elementAt[global](id, 1)]
	}
	if a.kind == 0 || len(rest) < 8 {
		return nil
	}
	a.data = saved[len(head)-len(rest)+8:]
	return a
}
