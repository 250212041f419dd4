// SPDX-License-Identifier: Apache-2.0

// Package usualwords understands what users of other tools type first: `ps`, `stop`, `--force`, `-P 4`.
//
// [Translate] replaces a word that has one meaning with Volley's own, before the command line is parsed. So synonyms are
// in no help and no completion. A real command or flag always wins, and values and all after `--` stay as they are.
//
// A word with several meanings is left for the parser to refuse, and the [Line] then says what to type instead.
//
// There is one table of commands in commands.go, and one of flags in flags.go.
package usualwords
