// SPDX-License-Identifier: Apache-2.0

package project

// Found is a file that a program needs, or a directory with its contents.
type Found struct {
	Path string // absolute
	Why  string // "imported by train.py"
	Dir  bool
	// Data says that it is opened, not run, so that a program may do without
	// it.
	Data bool
	// Empty is a directory that must exist because results are written there.
	// Its contents are not needed.
	Empty bool
	// LinksOut is a link to a directory outside the project. Written says that
	// programs are seen to write there; otherwise they name a path in it.
	LinksOut, Written bool
	// Outside is a module or file outside the project.
	Outside bool
	// Absolute says that programs use its absolute path, so that tasks read it
	// in place. Older clients did not look for such files.
	Absolute bool
	// Inferred says that no program names it directly, so that it may be an
	// output after all.
	Inferred bool
	// Linked is a file of the project that tasks need as a link, not as a copy.
	Linked bool
	// Metadata is the README or licence of a package. Its build needs the file,
	// and no result depends on the content.
	Metadata bool
	// Private is a file of secrets, which must not be stored.
	Private bool
	// Environment is a directory of installed packages. Active says that only
	// the submitter's PATH leads to it.
	Environment, Active bool
	// Repository is the project's .git, of which only the location matters.
	Repository bool

	pos position // where it is first opened
}

// position is a point in a program: a file, a function and a token or offset.
type position struct {
	path         string
	scope, token int
}

// tokenRange is a range of tokens in a program.
type tokenRange struct {
	path     string
	from, to int
}

// Role classifies a file that programs may have written in an earlier run.
type Role byte

const (
	// Input is a file that nothing is seen to write.
	Input Role = iota
	// Output is one that the programs write.
	Output
	// Unclear matches a pattern of outputs, but may be an input.
	Unclear
)
