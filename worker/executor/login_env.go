// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/loginenv"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// These bound the search of a job's code for the names of variables, which delays its first task.
const (
	maxSearchedFiles = 500
	maxSearchedBytes = 2 << 20
)

var codeExtensions = []string{".py", ".sh", ".bash", ".yaml", ".yml", ".R", ".jl", ".js"}

// readOwnLogin returns the variables that `loginEnv` passes on. It returns nil unless tasks run in their user's own login.
func readOwnLogin(cfg *Config, environ []string) []string {
	if !cfg.Launched || !isReachedByLogin(cfg) || !slices.Contains(environ, loginenv.OwnLoginVariable+"=1") {
		return nil
	}
	return loginenv.SelectPassed(environ)
}

// loginVariablesFor returns what the tasks of a job get of the worker's login, and of the submitter's shell.
func loginVariablesFor(spec *volleyv1.JobSpec, worker *workerEnv, shell []string) []string {
	if spec.GetContainer() != nil {
		return nil
	}
	login := shell
	if spec.GetLoginEnv() || spec.GetAutoLoginEnv() {
		login = slices.Concat(worker.login, shell)
	}
	if worker.assignsGPUs {
		login = withoutGPUChoice(login, spec.GetResources().GetGpuRequest().GetByNumber())
	}
	if len(spec.GetLimits()) > 0 { // their URLs lead to the worker
		login = loginenv.ExemptLoopback(login)
	}
	return login
}

// maxDroppedFacts is the most variables of libraries that a job without `loginEnv` records.
const maxDroppedFacts = 21

// findDroppedVariables needs the job's variables and files in prep. It returns the facts by which a later job with
// another choice of `loginEnv` is compared with this one.
func findDroppedVariables(spec *volleyv1.JobSpec, prep *Prepared, worker *workerEnv) (dropped []*volleyv1.NodeFact) {
	hasChosen := spec.GetLoginEnv() || spec.GetAutoLoginEnv() || spec.GetDeclinesLoginEnv()
	hasOtherSource := spec.GetContainer() != nil || spec.GetCompanion() != nil || len(prep.sbatchEnv) > 0
	if len(worker.login) == 0 || hasOtherSource {
		return nil
	}
	given := slices.Clone(prep.baseEnv)
	for _, v := range spec.GetEnv() {
		given = append(given, v.GetName())
	}
	for _, secret := range spec.GetSecrets() {
		given = append(given, secret.GetName())
	}
	for _, group := range prep.groups {
		given = append(given, group.baseEnv...)
	}
	given = slices.DeleteFunc(given, func(variable string) bool { return slices.Contains(prep.loginValues, variable) })
	code := readJobCode(spec, prep)
	for i, name := range loginenv.FindDropped(worker.login, given, code) {
		fact := &volleyv1.NodeFact{Kind: nodefacts.DroppedVariable, Name: name}
		switch isNamed := loginenv.IsReadBy(code, name); {
		case isNamed && hasChosen:
			fact.Value = nodefacts.VariableAsChosen
		case isNamed:
		case hasChosen, i >= maxDroppedFacts:
			continue
		default:
			fact.Value = nodefacts.VariableOfLibrary
		}
		dropped = append(dropped, fact)
	}
	return dropped
}

// readJobCode returns a job's command, and the text of the first programs and configurations that it is known to use.
func readJobCode(spec *volleyv1.JobSpec, prep *Prepared) string {
	var texts []string
	room := int64(maxSearchedBytes)
	for i, in := range prep.inputs {
		isCode := in.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA && slices.Contains(codeExtensions, filepath.Ext(in.GetPath()))
		fits := in.GetSize() <= room && len(texts) < maxSearchedFiles
		if isCode && fits && in.GetExternal() == "" {
			text, _ := os.ReadFile(prep.files[i]) // the task reports that
			texts = append(texts, string(text))
			room -= in.GetSize()
		}
	}
	return strings.Join(slices.Concat(texts, spec.GetCommand(), []string{spec.GetRun()}), "\n")
}
