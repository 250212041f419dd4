// SPDX-License-Identifier: Apache-2.0

package request

import (
	"context"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// Engine is what the API needs of the engine.
type Engine interface {
	Do(ctx context.Context, e *journalv1.Entry) (state.Result, error)
	DoAll(ctx context.Context, commands []engine.Command) []engine.Outcome
	View(ctx context.Context, f func(*state.State)) error
	ViewLocal(ctx context.Context, f func(*state.State)) error
	ViewJobs(ctx context.Context, ids []uint64, f func([]*state.BriefJob)) error
	// CheckSpace returns an error if the disk has no room for new work.
	CheckSpace() error
}
