// SPDX-License-Identifier: Apache-2.0

package longtest

import "os"

// Size returns short, or long if VOLLEY_TEST_LONG is 1.
func Size[T any](short, long T) T {
	if os.Getenv("VOLLEY_TEST_LONG") == "1" {
		return long
	}
	return short
}
