// SPDX-License-Identifier: Apache-2.0

// Package caret formats a message about a place in a file as compilers do: the position, the line, and carets below it.
// Errors and warnings of job files share it.
package caret
