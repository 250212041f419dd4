// SPDX-License-Identifier: Apache-2.0

// Package stackview writes the text of `volley why --stacks`. Processes with equal stacks form a group, and the group
// that most likely holds up the others comes first (compareGroups in groups.go).
package stackview
