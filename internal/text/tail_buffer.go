// SPDX-License-Identifier: Apache-2.0

package text

import "slices"

// TailBuffer keeps the end of a program's output, which may begin within a character.
type TailBuffer struct {
	MaxBytes int
	Tail     []byte
}

// Write never fails.
func (b *TailBuffer) Write(p []byte) (int, error) {
	b.Tail = append(b.Tail, p...)
	b.Tail = slices.Delete(b.Tail, 0, max(len(b.Tail)-b.MaxBytes, 0))
	return len(p), nil
}
