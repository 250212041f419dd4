// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"syscall"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ArrayIndexParameter has the index in an array on several nodes, which is a sweep.
const ArrayIndexParameter = "array_index"

// Request is the meaning of Options. A zero field was not asked for, unless its comment says otherwise.
type Request struct {
	Name, Partition, Account, QOS, Constraint, Comment string

	Array Array

	// Nodes, Ranks and CPUsPerRank are at least 1, and Ranks counts those of all nodes. RanksPerNode is the most on a node.
	Nodes, Ranks, RanksPerNode, CPUsPerRank int
	// GPUsPerNode has every way to ask for GPUs. GPUsPerRank is set only by --gpus-per-task.
	GPUsPerNode, GPUsPerRank int
	GPUType                  string
	// MemoryPerNode is in MiB, and has every way to ask for memory.
	MemoryPerNode int64
	Exclusive     bool

	Time   time.Duration
	Signal *Signal

	// Output, Error and Input are patterns for ExpandPattern.
	Output, Error, Input string
	// OpenMode is "append", "truncate" or empty.
	OpenMode string
	Chdir    string
	// Export is the value of --export.
	Export string

	// Dependencies have job ids as they were written, such as 17 or 17_3.
	Dependencies []*volleyv1.Dependency
	Singleton    bool
	Hold         bool
	NoRequeue    bool
	// Begin is the value of --begin, for ParseBegin.
	Begin    string
	Priority int
}

// Signal is a warning before the end of the time limit.
type Signal struct {
	Number syscall.Signal
	Before time.Duration
	// ToScript sends it to the script alone, and not to the ranks that srun has started.
	ToScript bool
}
