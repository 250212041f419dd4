// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pythonFileState is an input or a watched path.
type pythonFileState interface {
	GetDigest() []byte
	GetCodeDigest() []byte
}

// hasOnlyOtherComments reports whether a Python file differs between the jobs in nothing that its tasks could notice.
func (c fileCase) hasOnlyOtherComments() bool {
	var is pythonFileState = c.Is
	var was pythonFileState = c.Was
	if c.Is == nil && c.Was == nil {
		is = c.now.recordedPath(c.Name)
		was = c.job.recordedPath(c.Name)
	}
	hasSameCode := len(is.GetCodeDigest()) > 0 && bytes.Equal(is.GetCodeDigest(), was.GetCodeDigest())
	return hasSameCode && !bytes.Equal(is.GetDigest(), was.GetDigest()) && decide(c.now, programRules, c)
}

// programRules say whether a Python file was a program for the tasks. If it was data, as for a linter, its comments count.
var programRules = Rules[fileCase, bool]{
	// It is no Python. Its digest leaves out only values that no task gets.
	{"configuration-of-sweep", fileCase.isConfigOfSweep, true},
	// Python has told that it ran the file.
	{"executed-by-python", func(c fileCase) bool { return c.hasUse(c.Name, reads.Executed) }, true},
	// No task has opened it.
	{"python-file-not-opened", func(c fileCase) bool { return c.isComplete(reads.OpensUnknown) && !c.showsUse(c.Change) }, true},
	// Python tells nothing in an image, so the command has to.
	{"python-in-image", func(c fileCase) bool { return c.job.Spec.GetContainer() != nil && c.isRunByCommand() }, true},
	// Some program has read it without running it, or nobody knows.
	{"python-file-as-data", nil, false},
}

func (c fileCase) isConfigOfSweep() bool {
	if isReadInPlace := reads.FindUse(c.record(), c.Name).GetStamp() != 0; isReadInPlace {
		return false // the original has the values
	}
	return slices.ContainsFunc(c.job.Spec.GetSpace().GetSweep().GetConfigFiles(), func(f *volleyv1.ConfigFile) bool { return f.GetPath() == c.Name })
}

var pythonLauncherRE = lazyregexp.New(`(^|[\s/])(python[\d.]*|torchrun|accelerate|deepspeed)\s`)

// isRunByCommand reports whether the command starts Python, and does not give it the file as an argument of a program.
func (c fileCase) isRunByCommand() bool {
	spec := c.job.Spec
	line := strings.Join(slices.Concat(spec.GetContainer().GetEntrypoint(), spec.GetCommand(), []string{spec.GetRun()}), " ")
	before, _, isNamed := strings.Cut(line, c.Name)
	isArgument := isNamed && (strings.Contains(before, " -m ") || strings.Contains(before, ".py "))
	return pythonLauncherRE.MatchString(line) && !isArgument
}
