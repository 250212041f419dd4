// SPDX-License-Identifier: Apache-2.0

// Package plainerror rewords the errors of libraries for users: those about flags, files, programs, the network and time.
//
// It knows an error by its type, and keeps what callers have written around it. The messages of parsers need the parsed
// text, so internal/text/syntaxerror rewords them where they arise.
package plainerror
