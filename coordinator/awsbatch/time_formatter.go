// SPDX-License-Identifier: Apache-2.0

package awsbatch

import "strconv"

// timeFormatter writes times in JSON. Those of one response mostly differ in their last four digits only, so it keeps
// the others. The zero value is ready.
type timeFormatter struct {
	// leading is the last time without those four, and digits its text.
	leading int64
	digits  []byte
}

// appendTime appends Unix milliseconds, unless they are 0.
func (f *timeFormatter) appendTime(b []byte, key string, at int64) []byte {
	switch {
	case at == 0:
		return b
	case at < 10_000:
		return appendInt(b, key, at)
	case at/10_000 != f.leading:
		f.leading, f.digits = at/10_000, strconv.AppendInt(f.digits[:0], at/10_000, 10)
	}
	last := uint32(at % 10_000)
	return append(append(append(b, key...), f.digits...), '0'+byte(last/1000), '0'+byte(last/100%10), '0'+byte(last/10%10), '0'+byte(last%10))
}
