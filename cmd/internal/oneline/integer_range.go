// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"errors"
	"fmt"
	"strconv"
)

var errEmptyRange = errors.New("the range is empty, since it does not count upwards")

// integerRange is FIRST..LAST..STEP as in bash, with both ends.
type integerRange struct {
	first, last, step int64
	// digits is the width to which values are filled with zeros; 0: none.
	digits int
}

// parseIntegerRange takes the ends and maybe a step, which may be empty.
func parseIntegerRange(parts []string) (r integerRange, err error) {
	const bits = 62 // differences cannot overflow
	if len(parts) < 2 || len(parts) > 3 {
		return r, strconv.ErrSyntax
	}
	if len(parts) == 2 || parts[2] == "" {
		parts = []string{parts[0], parts[1], "1"}
	}
	for i, number := range []*int64{&r.first, &r.last, &r.step} {
		*number, err = strconv.ParseInt(parts[i], 10, bits)
		if err != nil {
			return r, err
		}
	}
	for _, end := range parts[:2] {
		if len(end) > 1 && end[0] == '0' {
			r.digits = max(len(parts[0]), len(parts[1]))
		}
	}
	if r.last < r.first || r.step < 1 {
		return r, errEmptyRange
	}
	return r, nil
}

func (r integerRange) countValues() int64 { return (r.last-r.first)/r.step + 1 }

func (r integerRange) listValues() (values []string) {
	for n := r.first; n <= r.last; n += r.step {
		values = append(values, fmt.Sprintf("%0*d", r.digits, n))
	}
	return values
}
