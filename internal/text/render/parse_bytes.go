// SPDX-License-Identifier: Apache-2.0

package render

import (
	"errors"
	"strconv"
	"strings"
)

// ParseBytes reads 16GiB, 1.5GB or a number of bytes.
func ParseBytes(s string) (int64, error) {
	digits := strings.TrimRight(s, "BKMGTikmgt ")
	unit := strings.TrimSpace(s[len(digits):])
	factors := map[string]float64{"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40}
	f, ok := factors[unit]
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || !ok || !(n > 0) || n*f < 1 || n*f > 1<<60 {
		return 0, errors.New("want a size such as 512MiB or 16GiB")
	}
	return int64(n * f), nil
}
