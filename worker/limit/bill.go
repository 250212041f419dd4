// SPDX-License-Identifier: Apache-2.0

package limit

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// biller is a Taker that keeps the bills of jobs.
type biller interface {
	AddToBill(job uint64, limit string, delta *volleyv1.Bill)
}
