// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func readMaxFailures(d *decoder, n *node, path string, s jobSpec) {
	if n.kind == kindInt {
		count, _ := d.integer(n, path, 0, math.MaxInt64)
		s.MaxFailures = &volleyv1.MaxFailures{Count: uint64(count)}
		return
	}
	number, isPercent := strings.CutSuffix(n.text, "%")
	percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if inRange := percent >= 0 && percent <= 100; !isPercent || err != nil || !inRange {
		d.errorf(n, path, "write 20, or 5%", "%s must be a whole number, or a percentage up to 100%%, not %s", path, n.describe())
		return
	}
	s.MaxFailures = &volleyv1.MaxFailures{Percent: percent}
}
