// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/oneline"
	"github.com/volley-batch/volley/cmd/internal/source"
	"github.com/volley-batch/volley/internal/job/jobfile"
)

// sourceHelp describes the arguments that jobSource takes.
const sourceHelp = `FILE is a job file, or - to read one from standard input. COMMAND after -- runs as
typed, without a job file: in this directory or, with a coordinator elsewhere, in a
directory of its own with the files that it names. Placeholders such as {index} are
replaced only in a job of several tasks, as with --array. The job is named after the
program. With -d, or a flag for a key such as --array or --gpus, it is named after the script,
and may be a line for the shell in one pair of quotes.
In a folder that "volley get --source" has written, no argument is needed.

SCRIPT is a shell script, or one with directives for Slurm, PBS, Grid Engine or LSF. It runs
every time, as under sbatch, whose options may stand before it. The words after it are the
script's, unless all are flags of Volley; --on, --keep-done and --dry-run may stand anywhere.
All words after SCRIPT -- are the script's.

--definition takes the job and its files from "volley definition register" instead; a
COMMAND replaces its command.`

// jobSource has the arguments and flags that say where a job comes from.
type jobSource struct {
	launch.Source
	keys        oneline.Flags
	batchScript batchScriptArgs
	// detach is -d.
	detach bool
	// onLoad gets the job before anything is submitted. It may be nil.
	onLoad func(*jobfile.Loaded) error
}

// registerKeyFlags adds the flags that run, submit, sweep and map share.
func (j *jobSource) registerKeyFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var((*nonEmptyString)(&j.keys.Name), "name", "`name` of the job (default: that of the job file or the script)")
	f.Var((*nonEmptyString)(&j.keys.CPUs), "cpus", "`number` of CPUs of each task, such as 4 or 0.5")
	f.Var((*nonEmptyString)(&j.keys.GPUs), "gpus", "`number` of GPUs of each task or node; 0.5 shares one between two tasks")
	f.Var((*nonEmptyString)(&j.keys.Memory), "memory", "`size` of the memory of each task, such as 4G")
	f.Var((*nonEmptyString)(&j.keys.Nodes), "nodes", "`number` of machines on which the command starts together")
	f.Var((*nonEmptyString)(&j.keys.Timeout), "timeout", "end an attempt after this `duration`, such as 90s or 1h")
	f.Var((*nonEmptyString)(&j.keys.Retries), "retries", "`number` of times that a failed task runs again")
	f.Var((*nonEmptyString)(&j.keys.Rate), "rate", "start at most `N/TIME` tasks on all machines together, such as 5/1s")
	f.BoolVarP(&j.detach, "detach", "d", false, "start the job and return; it goes on after the terminal closes")
}

func (j *jobSource) registerArrayFlag(cmd *cobra.Command) {
	cmd.Flags().Var((*nonEmptyString)(&j.keys.Array), "array", "run this `number` of tasks; {index} counts them from 0; or run the indexes 1-100, 1-9:2 or 1,3")
}

// applyKeyFlags turns the flags of registerKeyFlags into settings.
func (j *jobSource) applyKeyFlags() error {
	if j.batchScript.path != "" {
		return j.batchScript.completeSource(j)
	}
	hasLineFlags := j.detach || j.keys != oneline.Flags{}
	// The entrypoint of an image may want a text as its one argument.
	isQuotedLine := len(j.Command) == 1 && j.Image == "" && jobfile.IsShellLine(j.Command[0])
	mayBeWrapped := j.Line == nil && j.DefinitionName == ""
	if mayBeWrapped && (hasLineFlags || isQuotedLine) {
		j.Command = oneline.WrapForShell(j.Command, j.Options.Options)
	}
	command := j.Command
	if j.DefinitionName != "" {
		command = nil
	}
	if j.detach || isQuotedLine {
		oneline.AdoptCommand(&j.Options.Options, command)
	}
	if err := j.keys.CompleteOptions(&j.Options.Options, command); err != nil {
		return usagef("%w", err)
	}
	return nil
}

// loadJobs is Launch.Load with onLoad. It also provides for the files that a line's tasks seem to write.
func (j *jobSource) loadJobs(ctx context.Context, a *app, l *launch.Launch) error {
	isArrayLine := j.Line != nil && j.keys.Array != "" && j.Script == nil
	hasManyTasks := j.IsReusableLine() || isArrayLine
	if hasManyTasks && !j.DryRun { // before the load, so that copies of the project have them
		j.NewFolders = oneline.CreateOutputFolders(j.Command)
	}
	err := l.Load(ctx)
	if err == nil && j.onLoad != nil {
		err = j.onLoad(l.Jobs[0].Loaded)
	}
	if err != nil {
		oneline.RemoveEmptyFolders(j.NewFolders)
		return err
	}
	for _, dir := range j.NewFolders {
		a.note("created the folder " + dir)
	}
	return nil
}

func (j *jobSource) registerDefinitionFlag(a *app, cmd *cobra.Command) {
	cmd.Flags().StringVar(&j.DefinitionName, "definition", "", "make the job from the definition `NAME`, or NAME:REVISION")
	registerFlagCompleter(a, cmd, "definition", offerDefinitions)
}

func (j *jobSource) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&j.Params, "param", nil, "replace Ref::NAME in the command: `NAME`=VALUE (repeatable)")
	f.StringArrayVar(&j.Tags, "tag", nil, "add a tag: `KEY`=VALUE (repeatable)")
	f.StringSliceVar(&j.Notify, "notify", nil, "tell this `receiver` when the job ends, is late or is stuck (repeatable)")
	f.StringArrayVar(&j.Set, "set", nil, "override a `key=value` of the job file, as in sweep.points=64 (repeatable)")
	budget := budgetBounds{}
	f.Func("budget", "stop the run at this `amount`: money by the limits' prices, or tokens=N, or requests=N", func(amount string) error {
		budget.addFlagValue(amount)
		return f.Set("set", budget.asOverride())
	})
	f.StringArrayVar(&j.Env, "env", nil, "set an environment variable of the tasks: `NAME`=VALUE, or NAME alone for its value in this shell; in an array, sweep or map, VALUE may have placeholders (repeatable)")
	f.StringArrayVar(&j.Secrets, "secret", nil, "pass the variable `NAME` of this shell to the tasks as a secret, like secrets: in the job file (repeatable)")
	f.StringVar(&j.Image, "image", "", "run the tasks in the container image `NAME`, or that of a tar file or directory; alone, it runs the image's own command; --set image.user=root and the like set its other keys")
	f.StringArrayVar(&j.Mounts, "mount", nil, "show a path of the node in the image: `SOURCE:TARGET`, or SOURCE:TARGET:ro (repeatable)")
}

func (j *jobSource) registerFlowFlags(cmd *cobra.Command) {
	registerStepFlags(cmd, &j.Steps)
	cmd.Flags().StringVar(&j.Day, "day", "", "the `date` that {day} stands for in a flow or a file with a schedule (default: that of the run that is continued, or today)")
}

// parseArgs accepts FILE, -- COMMAND, or SCRIPT -- ARGS as package usualwords has arranged them.
func (j *jobSource) parseArgs(cmd *cobra.Command, args []string) error {
	if err := checkVolumeFlag(cmd, args); err != nil {
		return err
	}
	path, dash := cmd.CommandPath(), cmd.ArgsLenAtDash()
	needsOwnRevision := j.Image != "" || len(j.Mounts) > 0 || j.PassesStdin
	switch {
	case cmd.Flags().Changed("image") && j.Image == "": // an unset variable must not run the job without its image
		return usagef("--image is empty")
	case cmd.Flags().Changed("definition") && j.DefinitionName == "":
		return usagef("--definition is empty")
	case j.DefinitionName != "" && needsOwnRevision:
		return usagef("--definition excludes --image, --mount and --stdin: register a new revision")
	case j.DefinitionName != "" && len(args) > 0 && dash != 0:
		return usagef("%s: give either a job file or --definition, not both", args[0])
	case j.DefinitionName != "":
		j.Command = args
	case len(args) == 0 && j.Image != "":
		j.Command = []string{}
	case dash == 0 && len(args) == 1 && isJobFile(args[0]):
		j.File = args[0] // `volley run -- "$file"` in a script
	case dash == 0 && len(args) > 0:
		j.Command = args
	case dash == 1 && j.batchScript.isAccepted && jobfile.IsScript(args[0]):
		j.batchScript.path = args[0]
		j.batchScript.args = args[1:]
	case dash > 0 && len(args) > dash:
		return usagef("%s: give either a job file or a command after `--`, not both", args[0])
	case len(args) > 1:
		return usagef("%d arguments, want one job file; to run a command, write `%s -- %s …`", len(args), path, args[0])
	case len(args) == 0 && dash < 0 && findExportedJobFile() != "":
		j.File = findExportedJobFile()
	case len(args) == 0:
		return errors.New("no arguments") // replaced by the usage message
	default:
		j.File = args[0]
	}
	return nil
}

// findExportedJobFile returns the job file that `volley get --source` has written for this folder; empty: none.
func findExportedJobFile() string {
	path, _ := filepath.EvalSymlinks(source.JobFile) // it is a link if tasks start in a subfolder
	return path
}

// isJobFile reports whether a path names a job file rather than a program.
func isJobFile(path string) bool {
	info, err := os.Stat(path)
	return hasJobFileName(path) && err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 == 0
}

func hasJobFileName(path string) bool {
	ext := filepath.Ext(path)
	return ext == ".yaml" || ext == ".yml" || ext == ".json"
}
