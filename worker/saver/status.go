// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"cmp"
	"errors"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// Status is how far a task is saved.
type Status struct {
	// SavedAt is the time of its newest checkpoint; zero: it has none.
	SavedAt time.Time
	// Unsent is how many bytes of its directory the store lacks.
	Unsent int64
	// Rate is the speed of uploads in bytes per second; 0: not measured.
	Rate float64
	// Trouble is why the store does not work.
	Trouble volleyv1.StoreTrouble
	// Cause, if set, says it better than Trouble.
	Cause string
}

// troubles maps the store's refusals to what users see; the details are in the log.
var troubles = map[error]volleyv1.StoreTrouble{
	objstore.ErrDenied:      volleyv1.StoreTrouble_STORE_TROUBLE_DENIED,
	objstore.ErrNoBucket:    volleyv1.StoreTrouble_STORE_TROUBLE_NO_BUCKET,
	objstore.ErrFull:        volleyv1.StoreTrouble_STORE_TROUBLE_FULL,
	objstore.ErrUnsupported: volleyv1.StoreTrouble_STORE_TROUBLE_UNSUPPORTED,
}

// troubleOf classifies an error of the store.
func troubleOf(err error) volleyv1.StoreTrouble {
	return cmp.Or(troubles[objstore.Refusal(err)], volleyv1.StoreTrouble_STORE_TROUBLE_AWAY)
}

func statusOfFailedRestore(err error) *Status {
	status := &Status{Trouble: troubleOf(err)}
	if errors.Is(err, checkpoint.ErrBehind) {
		status.Cause = "the task's newest checkpoint is not there (it was deleted, or the store lags or is the wrong one)"
	}
	return status
}
