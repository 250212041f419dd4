// SPDX-License-Identifier: Apache-2.0

// Package terminal is the renderer of warnings for a terminal. No other code of a command puts "warning:" before a text.
// It cleans all that it prints, since findings quote users' files and what tasks have printed.
package terminal
