// SPDX-License-Identifier: Apache-2.0

// Package ruletest checks that a package whose decisions are lists of named rules has a test for each. It reads the
// source files in the working directory, so that a new list cannot be forgotten. See reuse.Rules.
package ruletest
