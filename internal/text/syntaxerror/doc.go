// SPDX-License-Identifier: Apache-2.0

// Package syntaxerror says what to change in a text that a parser of YAML, JSON, TOML or regular expressions has refused.
//
// Parsers speak of their grammar and of bytes. This package first looks for a character that only resembles the right
// one, and then for a rule that rewords the parser's message. A message without a rule is kept. No line of a file is
// quoted, since it may hold a secret.
package syntaxerror
