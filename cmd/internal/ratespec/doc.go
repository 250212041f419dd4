// SPDX-License-Identifier: Apache-2.0

// Package ratespec parses the rates and prices of a limit as the command line gives them, such as 600/1m, and
// applies them to a limit. Package render formats them the same way.
package ratespec
