// SPDX-License-Identifier: Apache-2.0

// Package waittest lets tests poll for a condition that has no event to wait for. A wait fails with the
// name of what did not happen. Its timeout is long enough to mean a hang, not a busy machine.
package waittest
