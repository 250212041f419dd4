// SPDX-License-Identifier: Apache-2.0

// Package pycode tells the code of a Python file from its comments and blank lines. It is pure.
//
// It knows only where strings and comments begin and end, so it works for all versions of Python 3. All other bytes
// count as they are, also docstrings, indentation and the spaces within a line. Comments that tools read count too: see
// keptComments in code.go. A file that it cannot follow to its end has no code, and callers compare its bytes.
package pycode
