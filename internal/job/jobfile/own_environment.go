// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	// toolchainRE matches the commands that only choose CUDA, a compiler or MPI, and so bring no Python.
	toolchainRE = lazyregexp.New(`(?im)\b(module +(load|add)|ml)( +(cuda(toolkit)?|cudnn|nccl|rocm|gcc|cmake|openmpi|mpich)(/[\w.-]+)?)+ *($|[;&#])|` +
		`\bPATH="?((\$\{?PATH\}?|[\w/${]*\b(cuda|rocm)(_\w+\}?|[\d.-]*)/bin):?)+"? *($|[;&#])`)
	missingPythonRE = lazyregexp.New(`\bpython[\d.]*: (command not found|not found|No such file)`)
)

// findOwnEnvironment returns the line with which a script gets its Python environment on the node; empty: none.
func findOwnEnvironment(script string) string {
	for line := range strings.Lines(script) {
		if ownEnvironmentRE.MatchString(toolchainRE.ReplaceAllString(line, ";")) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// ownEnvironmentHint names the line because of which no environment was built for tasks that lack one; empty: none.
func ownEnvironmentHint(spec *volleyv1.JobSpec) string {
	if spec.GetEnvironment() != nil || spec.GetContainer() != nil {
		return ""
	}
	texts := []string{spec.GetRun() + strings.Join(spec.GetCommand(), " ")}
	for _, word := range shellWords(texts[0]) {
		if slices.Contains(shellExtensions, filepath.Ext(word)) {
			texts = append(texts, string(readPrefix(pathFrom(sharding.StartDir(spec), word), maxScriptBytes)))
		}
	}
	line := findOwnEnvironment(withoutCommentLines(strings.Join(texts, "\n")))
	if line == "" {
		return ""
	}
	return fmt.Sprintf("because of `%s`, the job sees to its own Python: to have it built, remove that line, and name your environment's folder or requirements.txt in `environment`", clip(line, 80))
}
