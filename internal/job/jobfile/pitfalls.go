// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// warnOfPitfalls warns of mistakes that make tasks misbehave, often without
// failing.
func warnOfPitfalls(r *report, spec *volleyv1.JobSpec, root *node) {
	warnOfRepeatedMPIRun(r, spec, root)
	warnOfLaunchers(r, spec, root)
	warnOfRendezvousVariables(r, spec, root)
}

var (
	shellExtensions = []string{".sh", ".bash", ".sbatch", ".slurm", ".pbs"}
	shellShebangRE  = lazyregexp.New(`^#!.*\b(ba|da|k|z)?sh\b`)
	// calledScriptRE matches a file that a command gives to a shell, or starts by its path.
	calledScriptRE = lazyregexp.New(`(?m)(?:^|[;&|(])\s*(?:(?:(?:/\S*/)?(?:ba|da)?sh(?: -[eux]+)?|source|\.) +(?:\./)?|\./)([\w./-]+)`)
	// convertsLineEndsRE matches a command that may mend a script before it calls it.
	convertsLineEndsRE = lazyregexp.New(`dos2unix|\\r`)
	// windowsCommandRE matches a line whose last word ends with a carriage return.
	windowsCommandRE = lazyregexp.New(`(?m)^[^#\r\n]*[^#\s]\r$`)
)

// checkLineEnds refuses a shell script of the command with Windows line ends: `echo > out` writes to "out\r" there.
func checkLineEnds(r *report, spec *volleyv1.JobSpec, root *node, base string) {
	command := spec.GetRun() + strings.Join(spec.GetCommand(), " ")
	if spec.GetBatchScript() != nil || convertsLineEndsRE.MatchString(command) {
		return
	}
	for _, call := range calledScriptRE.FindAllStringSubmatch(command, -1) {
		name := call[1]
		text := readPrefix(pathFrom(base, name), maxScriptBytes)
		isForShell := slices.Contains(shellExtensions, path.Ext(name)) || shellShebangRE.Match(text)
		if isForShell && windowsCommandRE.Match(text) {
			r.add(newDiagnostic(programLocation(root), "", name+" has Windows line ends (CRLF), which a shell reads as part of names",
				"convert it with dos2unix, or sed -i 's/\\r$//' "+sharding.ShellQuote(name)))
			return
		}
	}
}

// readPrefix returns up to most bytes of a regular file, or nil.
func readPrefix(file string, most int64) []byte {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer f.Close()                             // opened for reading
	b, _ := io.ReadAll(io.LimitReader(f, most)) // a partial read is enough for a warning
	return b
}
