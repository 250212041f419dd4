// SPDX-License-Identifier: Apache-2.0

// Package diskspace watches the free space on a worker's disks, so that no task starts while one is nearly
// full. Tasks would fail one after the other, and on a completely full disk not even their results could
// be kept for a restart.
//
// The worker does not hand waiting tasks back, because the coordinator would grant them to this node again
// at once. The coordinator takes them back itself if another node could run them.
package diskspace
