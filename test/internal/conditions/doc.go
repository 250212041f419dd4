// SPDX-License-Identifier: Apache-2.0

// Conditions finds conditions and assignments that are hard to read, in the Go and Python that was
// written since a commit. `make lint-conditions` runs it, and CONTRIBUTING.md has the rules.
//
//	conditions COMMIT
//
// It is started at the top of a clone, and checks committed, uncommitted and untracked files, but no
// generated Go and nothing in testdata. A finding counts if one of its lines is new or changed. Code
// that has moved is not new: each finding in removed lines excuses one with the same text, in any
// file and with any white space.
//
// If the clone lacks the commit, it says so and checks what is not committed yet. Outside a clone it
// says that it has checked nothing. The exit status is 1 after a finding, and 2 after an error.
//
// It parses the changed files and loads no types, so it knows calls that change state only by their
// names. No linter of golangci-lint has these rules, and its --new-from-rev takes moved lines for new.
// Ruff finds "and" beside "or" (RUF021), but counts terms only in an if (PLR0916), so
// python_rules.py has the other rules for Python.
package main
