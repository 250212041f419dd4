// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// MachineWaits has what the pools with providers do for waiting jobs, by job. It has at least the first of a class.
type MachineWaits map[uint64][]*volleyv1.MachineWait
