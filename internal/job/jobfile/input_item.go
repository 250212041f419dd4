// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type inputKind byte

const (
	plainFile inputKind = iota
	emptyDirectory
	directoryLink
	packageEnvironment // installed packages, sent as one archive
	externalDirectory  // behind a link that leaves the project; used in place
	outsideFile        // read by absolute path by tasks that have their own directory
	linkedFile         // a file of the project that tasks get a link to
	watchedDirectory   // used in place, needs no link; identity stands for its content
	repository         // a link to .git
	outputLink         // a link out of the project through which tasks write; only its target counts
)

type inputItem struct {
	abs, name string
	// at is the YAML value that caused the item to be added, and path its key.
	at    *node
	path  string
	size  int64 // in bytes, when it was found
	input *volleyv1.Input
	kind  inputKind
	why   string
	// link is the target of a symbolic link that is kept as a link.
	link string
	// opened marks an input for JobSpec.Opened: older clients did not list it,
	// although their tasks read it.
	opened  bool
	listing *environment.Listing
	// facts is set for a packageEnvironment when the inputs are read.
	facts environmentFacts
	// identityBeforeMove is set for an environment that was made elsewhere.
	identityBeforeMove []byte
	// identity replaces the content in the job's identity, if set.
	identity []byte
	// identityWithLitter is WatchedPath.digest_with_litter for an externalDirectory or a watchedDirectory.
	identityWithLitter []byte
	// isOutput reports whether a file of an externalDirectory does not count, as if tasks write it; nil: all count.
	isOutput func(file string) bool
	// incidental: see InputFile.Incidental.
	incidental bool
	// isLitter: it is named like .DS_Store, and has only come with a folder or a glob. It counts once a task has opened it.
	isLitter bool
	// ofRecord: it is an input only because a record names it.
	ofRecord bool
	// staysInPlace: it is linked because a copy would not do, so it is never sent.
	staysInPlace bool
	// namedFiles are the files of an externalDirectory that tasks need even if ignore rules match them.
	namedFiles []string
}

// declaredPrefix begins the reason of the items that `inputs` names.
const declaredPrefix = "in inputs: "

func (it *inputItem) isDeclared() bool { return strings.HasPrefix(it.why, declaredPrefix) }

// canBeSent reports whether the item is used in place, and a copy on the node would do as well.
func (it *inputItem) canBeSent() bool {
	return it.input.GetExternal() != "" && !it.staysInPlace && (it.kind == plainFile || it.kind == linkedFile || it.kind == externalDirectory)
}

// label returns the item's name for messages: its absolute path if it is
// outside the project.
func (it *inputItem) label() string {
	if it.abs == "/"+it.name {
		return it.abs
	}
	return it.name
}

// outsideName is the name of an input that is outside the project.
func outsideName(abs string) string { return strings.TrimPrefix(filepath.ToSlash(abs), "/") }
