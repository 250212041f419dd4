// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strconv"
	"strings"
)

// row is one kind of work.
type row string

const (
	rowNoop      row = "noop"    // tasks that do nothing, inside the worker
	rowProcess   row = "process" // /bin/true as a process
	rowImage     row = "image"   // /bin/true in a container image
	rowStart     row = "start"   // submit until the first process has started
	rowMultiNode row = "gang"    // submit until the last of jobRanks processes has
)

var rows = []row{rowNoop, rowProcess, rowImage, rowStart, rowMultiNode}

// jobRanks is how many processes a parallel job has, and jobNodes on how many
// workers they are where there are several.
const (
	jobRanks = 32
	jobNodes = 4
)

// latency says that a row measures how long something takes, and not how much is
// done.
func (r row) latency() bool { return r == rowStart || r == rowMultiNode }

// contestant is one tool with one choice of settings.
type contestant struct {
	Name     string `json:"name"`
	Version  string `json:"version,omitempty"`
	Settings string `json:"settings"`
	Durable  string `json:"durable"`
	// Skipped says why it did not take part.
	Skipped string `json:"skipped,omitempty"`

	// tasks is how many tasks, or samples, a turn has in each row: about as
	// many as fit into a few seconds.
	tasks map[row]int
	// find returns the version, or what is missing.
	find func(ctx context.Context, a *arena) (string, error)
	// open starts what has to run already when work comes, and returns when
	// it takes work.
	open func(ctx context.Context, a *arena) (instance, error)
}

// instance is a contestant during its turn.
type instance interface {
	// run does a row once and blocks until the success of every task is
	// confirmed. The instance measures: only it knows when its client began.
	run(ctx context.Context, r row, tasks int) (sample, error)
	// close stops it and waits until it has stopped.
	close() error
}

// sample is what an instance has measured of a row.
type sample struct {
	seconds   float64
	latencies []float64 // milliseconds
}

// allContestants are the contestants in the order of the tables; SLOTS is filled in.
func allContestants(slots int) []contestant {
	list := append(volley(), programs()...)
	list = append(list, containerTools()...)
	list = append(list, hyperqueue()...)
	list = append(list, pythonLibraries()...)
	list = append(list, slurm()...)
	for i := range list {
		list[i].Settings = strings.ReplaceAll(list[i].Settings, "SLOTS", strconv.Itoa(slots))
	}
	return list
}
