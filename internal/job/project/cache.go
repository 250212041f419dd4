// SPDX-License-Identifier: Apache-2.0

package project

// Cache keeps what jobs that are loaded together have read, such as the steps of a flow. A nil Cache keeps nothing.
// It is not safe for concurrent use.
type Cache map[[2]string]any

// Remember returns what read has returned for the same kind of question and key, or else calls it. Errors are
// not kept.
func Remember[T any](c Cache, kind, key string, read func() (T, error)) (T, error) {
	if known, ok := c[[2]string{kind, key}].(T); ok {
		return known, nil
	}
	value, err := read()
	if c != nil && err == nil {
		c[[2]string{kind, key}] = value
	}
	return value, err
}
