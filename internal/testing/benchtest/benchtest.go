// SPDX-License-Identifier: Apache-2.0

package benchtest

import "testing"

// Cases returns all cases, or with -short only the first, which should be the cheapest.
func Cases[T any](cases []T) []T {
	if testing.Short() {
		return cases[:1]
	}
	return cases
}

// Size returns n, or with -short a tenth of it.
func Size[N ~int | ~uint64](n N) N {
	if testing.Short() {
		return max(n/10, 1)
	}
	return n
}
