// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/secretvar"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FailureHint suggests a change to a job whose task failed although its command
// works in the user's shell, or returns "". output is the tail of the task's
// output. unpassed reports whether the user's shell has a variable that tasks
// do not inherit.
func FailureHint(spec *volleyv1.JobSpec, output string, unpassed func(name string) bool) string {
	hint := cmp.Or(bashismHint(spec, output), gpuNumberHint(spec, output), missingMountHint(spec, output), missingInputHint(spec, output),
		missingImageFileHint(spec, output), EntrypointHint(spec, output), missingVariableHint(spec, output, unpassed), fileOfOtherStepHint(spec, output),
		missingRepositoryHint(spec, output), errexitHint(spec, output))
	ofRank := fileOfOtherRankHint(spec, output)
	if hint != "" && ofRank != "" { // a run by hand may have left the file beside the job file
		return hint + "; or else " + ofRank
	}
	return hint + ofRank
}

var assignmentRE = lazyregexp.New(`^([A-Za-z_]\w*)=\S*$`)

// NotStartedHint suggests a replacement for a command that needs a shell, or
// returns "" for any other command.
func NotStartedHint(spec *volleyv1.JobSpec) string {
	if len(spec.GetCommand()) == 0 {
		return ""
	}
	program := spec.GetCommand()[0]
	if m := assignmentRE.FindStringSubmatch(program); m != nil {
		return fmt.Sprintf("the command runs without a shell, so %s=… is treated as the program name: write `--env %[1]s=VALUE` before `--`, or `env:` in a job file", m[1])
	}
	if first, _, _ := strings.Cut(program, " "); strings.ContainsAny(program, "|;<>") || first != program && !strings.Contains(first, "/") {
		return fmt.Sprintf("the command runs without a shell, so the whole line is treated as the program name: write `-- sh -c %s`, or `run:` in a job file", sharding.ShellQuote(clip(program, 200)))
	}
	return ""
}

// bashismRE matches dash's errors for bash syntax: "/bin/sh: 1: source: not
// found".
var bashismRE = lazyregexp.New(`(?m)^(.+?): \d+: (?:(source|\[\[|shopt|declare|let|pushd|function|mapfile): not found|set: Illegal option -o pipefail|Bad substitution|Syntax error: (?:"\(" unexpected|redirection unexpected|Bad for loop variable))`)

// bashismHint recognizes a bash script that was run by /bin/sh.
func bashismHint(spec *volleyv1.JobSpec, output string) string {
	m := bashismRE.FindStringSubmatch(output)
	if m == nil {
		return ""
	}
	what := "this script needs bash"
	if m[2] != "" {
		what = fmt.Sprintf("`%s` needs bash", m[2])
	}
	if script := m[1]; spec.GetRun() == "" || strings.HasSuffix(script, ".sh") && !strings.HasPrefix(script, "/") {
		return what + ", but /bin/sh ran it: begin the script with `#!/bin/bash`, and start it with `bash` in place of `sh`"
	}
	return what + ", but /bin/sh ran it: write `#!/bin/bash` as the first line of `run`"
}

var (
	failedStageRE = lazyregexp.New(`(?m)^\[volley\] (.* before a pipe)$`)
	lastCommandRE = lazyregexp.New(`(?m)^\[volley\] (.*)` + shellscript.EndsScript + `$`)
	// explainsItselfRE matches a script that ends on purpose, and output that has an error.
	explainsItselfRE = lazyregexp.New(`(?i)\bexit\b|\bkill|error|exception|fail|fatal|not found|no such|denied|cannot|can't|usage|panic`)
)

// errexitHint is for a script that may have gone on in the user's shell.
func errexitHint(spec *volleyv1.JobSpec, output string) string {
	const remedy = " where a failure is expected, or set `errexit: false`"
	if m := failedStageRE.FindStringSubmatch(output); m != nil {
		return m[1] + ": write `{ COMMAND || true; }`" + remedy
	}
	named := ""
	if m := lastCommandRE.FindStringSubmatch(output); m != nil {
		named = m[1] + ", and "
		output = strings.ReplaceAll(output, m[0], "")
	}
	script := spec.GetRun() + strings.Join(spec.GetCommand(), " ")
	if strings.Contains(script, shellscript.Errexit) && !explainsItselfRE.MatchString(script+output) {
		return named + "the script stops at the first command that fails: write `COMMAND || true`" + remedy
	}
	return ""
}

// gpuNumberHint recognizes a Python program that reads CUDA_VISIBLE_DEVICES as numbers, by the
// ValueError of int().
func gpuNumberHint(spec *volleyv1.JobSpec, output string) string {
	if !strings.Contains(output, "invalid literal for int() with base 10: 'GPU-") ||
		spec.GetResources().GetGpuRequest().GetByNumber() || hasVariable(spec, "CUDA_VISIBLE_DEVICES") {
		return ""
	}
	return fmt.Sprintf("the program needs numbers in CUDA_VISIBLE_DEVICES, not UUIDs: write `gpu: {count: %d, byNumber: true}` under `resources`",
		max(spec.GetResources().GetGpu(), 1))
}

var (
	// unsetRE matches the messages of programs about an unset variable.
	unsetRE      = lazyregexp.New(`(?i)keyerror|key not found|unbound variable|not (set|defined)|unset|undefined|environ|\benv\b|getenv|missing|required|must be set|^\S+: (line )?\d+: \w+: `)
	identifierRE = lazyregexp.New(`[A-Za-z_]\w+`)
)

// searchPaths maps error messages to the search path variables that may be
// missing. The messages themselves do not name them.
var searchPaths = []struct {
	message   string
	variables []string
}{
	{"No module named", []string{"PYTHONPATH"}},
	{"cannot open shared object file", []string{"LD_LIBRARY_PATH"}},
	{" in @INC", []string{"PERL5LIB", "PERLLIB"}},
	{"there is no package called", []string{"R_LIBS", "R_LIBS_USER"}},
	{"Cannot find module", []string{"NODE_PATH"}},
	{"cannot load such file", []string{"RUBYLIB", "GEM_PATH", "GEM_HOME"}},
	{"ClassNotFoundException", []string{"CLASSPATH"}},
	{"not found in current path", []string{"JULIA_PROJECT", "JULIA_LOAD_PATH"}},
}

// missingVariableHint names a variable that the user's shell has and the task
// seems to lack. It never reads a value.
func missingVariableHint(spec *volleyv1.JobSpec, output string, unpassed func(string) bool) string {
	// Last lines first: that is where a program says why it exits.
	for _, line := range slices.Backward(strings.Split(output, "\n")) {
		var names []string
		for _, p := range searchPaths {
			if strings.Contains(line, p.message) && spec.GetContainer() == nil { // an image lacks the user's directories
				names = append(names, p.variables...)
			}
		}
		if unsetRE.MatchString(line) {
			names = append(names, identifierRE.FindAllString(line, -1)...)
		}
		for _, name := range names {
			switch {
			case !unpassed(name) || hasVariable(spec, name) || shellenv.IsGivenTo(spec):
			case secretvar.IsSecretName(name):
				return fmt.Sprintf("%s is set in your shell, but tasks do not have it: write `secrets: [%[1]s]`, or `--secret %[1]s`", name)
			default:
				return fmt.Sprintf("%s is set in your shell, but tasks do not have it: write `passEnv: [%[1]s]`, or `--env %[1]s`", name)
			}
		}
	}
	return ""
}

// hasVariable reports whether the job gives its tasks the variable.
func hasVariable(spec *volleyv1.JobSpec, name string) bool {
	return slices.ContainsFunc(spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == name }) ||
		slices.ContainsFunc(spec.GetSecrets(), func(v *volleyv1.Secret) bool { return v.GetName() == name })
}
