// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// briefMemory has the messages of one brief description, which are two thirds of the garbage of a poll.
type briefMemory struct {
	details []volleyv1.JobDetail
	tasks   state.TaskArena
}

var briefMemories = sync.Pool{New: func() any { return new(briefMemory) }}

// briefLoan is memory for the first description that asks for it. It is its own key in a context.
type briefLoan struct {
	taken  *atomic.Bool
	memory *briefMemory
}

// LendMemory returns a context in which the first brief DescribeJobs that is called directly answers in reused memory.
// Call giveBack when that call has returned and nothing refers to its response any more.
func LendMemory(ctx context.Context) (_ context.Context, giveBack func()) {
	m, _ := briefMemories.Get().(*briefMemory)
	loan := briefLoan{new(atomic.Bool), m}
	return context.WithValue(ctx, briefLoan{}, loan), func() {
		loan.taken.Store(true)
		clear(m.details)
		m.details = m.details[:0]
		m.tasks.Reset()
		briefMemories.Put(m)
	}
}

// briefMemoryFor returns memory with n empty details.
func briefMemoryFor(ctx context.Context, n int) *briefMemory {
	loan, ok := ctx.Value(briefLoan{}).(briefLoan)
	m := loan.memory
	if !ok || loan.taken.Swap(true) {
		m = new(briefMemory)
	}
	m.details = slices.Grow(m.details, n)[:n]
	return m
}
