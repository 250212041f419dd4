// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// heldBackPrefix precedes the name of a variable that counts only in the submitter's own folder. It does not begin with
// VOLLEY_, because the worker writes such variables into the note of a failed task.
const heldBackPrefix = "BATCH_SUBMITTER_"

// These name places and sessions of a machine, which another machine does not have unless it shares the files.
var (
	machineNames = strings.Fields(`PATH HOME USER LOGNAME SHELL MAIL HOST TMP TEMP TMPDIR DISPLAY XAUTHORITY LD_LIBRARY_PATH LD_PRELOAD
		LIBRARY_PATH CPATH PKG_CONFIG_PATH MANPATH INFOPATH PYTHONHOME VIRTUAL_ENV JAVA_HOME CUDA_HOME CUDA_PATH BASH_ENV ENV
		SSL_CERT_FILE SSL_CERT_DIR REQUESTS_CA_BUNDLE CURL_CA_BUNDLE LOADEDMODULES _LMFILES_
		BASH_FUNC_module%% BASH_FUNC__module_raw%% BASH_FUNC_ml%% BASH_FUNC_conda%%`)
	machinePrefixes = strings.Fields(`CONDA_ _CONDA_ _CE_ MAMBA_ PYENV_ XDG_ DBUS_ SSH_ DYLD_ MODULE LMOD_ __LMOD_ _ModuleTable BASH_FUNC___conda`)
)

func describesMachine(name string) bool {
	return slices.Contains(machineNames, name) || hasAnyPrefix(name, machinePrefixes...)
}

// HoldBackMachineVariables returns the submitter's variables, NAME=VALUE, for a task that starts in a copy of the
// project. Those that describe a machine get other names, which the step undoes if it works in the submitter's folder.
func HoldBackMachineVariables(submitter []string) []string {
	variables := slices.Clone(submitter)
	for i, variable := range variables {
		if name, _, _ := strings.Cut(variable, "="); describesMachine(name) {
			variables[i] = heldBackPrefix + variable
		}
	}
	return variables
}

// defaultThreadsVariable has the value of OMP_NUM_THREADS that Volley has chosen for a task.
const defaultThreadsVariable = "VOLLEY_BATCH_THREADS"

// DropOwnVariables returns the variables, NAME=VALUE, without what a step has set for its own task. A job that a script
// submits must not get that: it has another size, and outlives the step's folder.
func DropOwnVariables(environ []string) []string {
	env := newEnvironment(environ)
	if env[socketVariable] == "" {
		return environ
	}
	dir := filepath.Dir(env[socketVariable])
	env["PATH"] = strings.Join(slices.DeleteFunc(filepath.SplitList(env["PATH"]), func(entry string) bool { return entry == dir }), ":")
	maps.DeleteFunc(env, func(_, value string) bool { return strings.Contains(value, dir) })
	if env["OMP_NUM_THREADS"] == env[defaultThreadsVariable] {
		delete(env, "OMP_NUM_THREADS")
	}
	return env.list()
}

// takeHeldBack removes the variables that were held back from env, and returns them under their own names.
func takeHeldBack(env environment) environment {
	heldBack := environment{}
	maps.DeleteFunc(env, func(name, value string) bool {
		ownName, isHeldBack := strings.CutPrefix(name, heldBackPrefix)
		if isHeldBack {
			heldBack[ownName] = value
		}
		return isHeldBack
	})
	return heldBack
}

// exportItemRE matches an item of --export. A comma between quotes is part of it.
var exportItemRE = lazyregexp.New(`("[^"]*"|'[^']*'|[^,])+`)

// SplitExport returns the items of --export as they are written.
func SplitExport(export string) []string { return exportItemRE.FindAllString(export, -1) }

var quotedRE = lazyregexp.New(`"([^"]*)"|'([^']*)'`)

// ListExportedValues returns the items of --export that have a value, as NAME=VALUE and without quotes.
func ListExportedValues(export string) (variables []string) {
	for _, item := range SplitExport(export) {
		if variable := quotedRE.ReplaceAllString(item, "$1$2"); strings.Index(variable, "=") > 0 {
			variables = append(variables, variable)
		}
	}
	return variables
}
