// SPDX-License-Identifier: Apache-2.0

// Package papertable writes a table for a paper or a report, as Markdown or LaTeX, and rounds means and their
// deviations for it.
//
// Headings and text cells are a user's text, and are escaped so that they render as they are. The Markdown is a table
// of GitHub's dialect. The LaTeX is one tabular that needs no package, and compiles with pdfLaTeX, XeLaTeX and LuaLaTeX.
package papertable
