// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// MachineWaits has what the pools with providers do for waiting jobs, by job.
type MachineWaits map[uint64][]*volleyv1.MachineWait

// LaunchRoute is a pool with a provider, and the pool in which a job would run on its machines.
type LaunchRoute struct{ Launcher, RunsIn string }
