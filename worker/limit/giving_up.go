// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"errors"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// countIfGivenUp is for a request that has waited for a limit in vain. It counts one whose client has left by itself,
// mostly at its timeout.
func countIfGivenUp(ctx context.Context, q Requester, limit string) {
	isTaskGoingOn := q.Waits != nil && !q.Waits.isTaskStopped()
	if errors.Is(context.Cause(ctx), context.Canceled) && isTaskGoingOn {
		q.addToBill(limit, &volleyv1.Bill{GaveUp: 1})
	}
}
