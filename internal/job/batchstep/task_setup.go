// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// StateDirVariable tells Slurm's commands in a task which .volley has its job.
const StateDirVariable = "VOLLEY_SLURM_DIR"

// taskSetup is a task on one of its nodes.
type taskSetup struct {
	job     Job
	task    Task
	options batchscript.Options
	request batchscript.Request
	folders folders
	// nodeEnv has the variables that programs get on this node, before those of Slurm.
	nodeEnv environment

	// These are set by prepareScript.
	allocation *allocation
	scriptEnv  environment
	command    []string // nil: the task only holds its resources
}

// readTaskSetup needs the variables and the folder that the worker has given to the task. It sets the umask.
func readTaskSetup(environ []string) (*taskSetup, error) {
	t := &taskSetup{nodeEnv: newEnvironment(environ)}
	var err error
	t.job, t.task, err = takeHandover(t.nodeEnv)
	if err != nil {
		return nil, err
	}
	if t.job.Script.Umask != nil {
		syscall.Umask(int(t.job.Script.GetUmask()))
	}
	t.options = batchscript.ParseOptions(t.job.Script.GetOptions())
	t.request, err = batchscript.NewRequest(t.options)
	if err != nil {
		return nil, err
	}
	t.folders = chooseFolders(&t.job, t.nodeEnv["VOLLEY_WORKDIR"], t.request.Chdir)

	heldBack := takeHeldBack(t.nodeEnv)
	if !t.folders.isCopy() {
		maps.Copy(t.nodeEnv, heldBack)
		if heldBack["PATH"] != "" {
			t.restoreToolsDir()
		}
	}
	for name, function := range heldBack { // where the node has its own `module` or `conda`, that one fits its files
		if strings.HasPrefix(name, "BASH_FUNC_") && t.nodeEnv[name] == "" {
			t.nodeEnv[name] = function
		}
	}
	if _, err := os.Stat(t.job.Script.GetStateDir()); err == nil {
		t.nodeEnv[StateDirVariable] = t.job.Script.GetStateDir()
	}
	return t, nil
}

// restoreToolsDir puts `volley` where the worker has put it in its PATH.
func (t *taskSetup) restoreToolsDir() {
	switch {
	case t.job.ToolsDir == "":
	case t.task.Nodes != nil:
		t.nodeEnv.prependToPath(t.job.ToolsDir)
	default:
		t.nodeEnv["PATH"] += ":" + t.job.ToolsDir
	}
}

// provideCommands gives the programs on this node Slurm's commands, unless they have the real ones.
func (t *taskSetup) provideCommands(dir privateDir) error {
	if t.job.IsInSlurm {
		return nil
	}
	t.nodeEnv.prependToPath(string(dir))
	if text := string(t.job.Script.GetText()); mayResetPath(batchscript.Interpreter(text), text) {
		dir.exportCommands(t.nodeEnv)
	}
	return dir.linkCommands()
}

// prepareScript writes the files that the script needs, and enters its folder.
func (t *taskSetup) prepareScript(dir privateDir) (err error) {
	if err := t.provideCommands(dir); err != nil {
		return err
	}
	t.nodeEnv[socketVariable] = dir.path(socketName)
	if t.job.HasDefaultThreads {
		t.nodeEnv[defaultThreadsVariable] = t.nodeEnv["OMP_NUM_THREADS"]
	}
	t.allocation = newAllocation(&t.job, &t.task, t.options, &t.request, t.folders.top, t.nodeEnv)
	if t.job.Script.GetScheduler() != "" {
		t.allocation.Task.NodeFile, err = dir.writeFile("nodes", formatNodeFile(t.allocation))
		if err != nil {
			return err
		}
	}
	t.scriptEnv = maps.Clone(t.nodeEnv)
	t.scriptEnv["PWD"] = t.folders.start
	setSbatchVariables(t.scriptEnv, t)
	if err := t.prepareMPI(dir); err != nil {
		return err
	}
	if err := t.folders.enter(); err != nil {
		return fmt.Errorf("enter the script's folder: %w", err)
	}
	text := t.job.Script.GetText()
	if len(text) == 0 {
		return nil
	}
	path, err := dir.writeFile("slurm_script", text)
	t.command = append(append(t.chooseInterpreter(), path), t.job.Script.GetArgs()...)
	return err
}

func (t *taskSetup) prepareMPI(dir privateDir) (err error) {
	hostFile := ""
	switch {
	case t.job.IsInSlurm && t.nodeEnv["SLURM_OVERLAP"] == "": // the allocation is the task's own
		return nil
	case t.allocation.Ranks > 1:
		hostFile, err = dir.writeFile("mpi-hosts", formatMPIHosts(t.allocation))
	}
	setMPIVariables(t.scriptEnv, hostFile, t.task.Nodes != nil)
	return err
}

// chooseInterpreter returns the words before the script's path. The step starts the interpreter itself, since a folder
// for temporary files may forbid programs.
func (t *taskSetup) chooseInterpreter() []string {
	if shell := t.options["--shell"]; shell != "" {
		return []string{shell}
	}
	if words := batchscript.Interpreter(string(t.job.Script.GetText())); words != nil {
		return words
	}
	if _, err := findProgram("bash", t.scriptEnv["PATH"]); err == nil {
		return []string{"bash"}
	}
	return []string{"/bin/sh"}
}

// formatNodeFile returns a line for each rank, as in PBS_NODEFILE.
func formatNodeFile(a *allocation) (text []byte) {
	for _, node := range a.Nodes {
		text = append(text, strings.Repeat(node.Name+"\n", node.Ranks)...)
	}
	return text
}

func formatMPIHosts(a *allocation) (text []byte) {
	if a.Nodes[0].ShellHost == "" {
		return fmt.Appendf(nil, "localhost slots=%d\n", a.Ranks)
	}
	for _, node := range a.Nodes {
		text = fmt.Appendf(text, "%s slots=%d\n", node.ShellHost, node.Ranks)
	}
	return text
}
