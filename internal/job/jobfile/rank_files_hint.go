// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	missingFileRE = lazyregexp.New(`(?i)FileNotFoundError|no such file|no file named|does ?n[o']t exist|enoent|can't find a valid checkpoint`)
	// missingPathRE finds the name in such a message: in quotes, after the reason, before it, or by its look.
	missingPathRE = lazyregexp.New(`(?:^|[ (])['"‘]([^'"’]+)['"’]|or directory: ([^'"\s]+)|([^\s:]+): No such file|\s([\w./-]*(?:/|\w\.[a-z])[\w./-]*\w)(?:[\s.,]|$)`)
	// missingProgramRE matches the messages about what no rank would write.
	missingProgramRE = lazyregexp.New(`(?i)warn|shared object|can't open file|^(/usr/bin/)?env: `)
)

// fileOfOtherRankHint names shareFiles if a rank misses a file in its own directory, or returns "".
func fileOfOtherRankHint(spec *volleyv1.JobSpec, output string) string {
	m := spec.GetMultiNode()
	sharesFiles := m.GetShareFiles() || spec.GetWorkdir() != ""
	if m == nil || sharesFiles || sharding.Ranks(m) < 2 {
		return ""
	}
	name := findMissingOwnFile(output)
	if name == "" {
		return ""
	}
	return name + " is missing, and each rank has its own directory: if another rank writes it, set `multiNode.shareFiles: true`, " +
		"with which the ranks of a node share a directory, and a checkpoint has the files of all nodes"
}

// findMissingOwnFile returns the last file in the task's directory that the output calls missing.
func findMissingOwnFile(output string) string {
	if strings.Contains(output, "in _execute_child") { // Python has not found a program
		return ""
	}
	for _, line := range slices.Backward(strings.Split(output, "\n")) {
		if !missingFileRE.MatchString(line) || missingProgramRE.MatchString(line) {
			continue
		}
		found := missingPathRE.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		name := strings.Join(found[1:], "")
		if at := taskDirRE.FindStringIndex(name); at != nil {
			return name[at[1]:]
		}
		if path.IsAbs(name) || strings.Contains(name, "://") {
			return ""
		}
		return name
	}
	if strings.Contains(output, "CheckpointException") && strings.Contains(output, "metadata is None") {
		return "the checkpoint's .metadata"
	}
	return ""
}
