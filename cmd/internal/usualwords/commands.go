// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// commandSynonym gives a meaning to words that are no commands. It has either means or advice.
type commandSynonym struct {
	// typed lists the words, with spaces between them.
	typed string
	// means is a command, and perhaps flags. withArgument takes its place if the line has an argument.
	means, withArgument string
	// inGroups makes it hold below other commands too, as in `volley pool list`.
	inGroups bool
	advice   string
}

var commandSynonyms = []commandSynonym{
	{typed: "--version -V", means: "version"},
	{typed: "status", means: "ls", withArgument: "show", inGroups: true},
	{typed: "list", means: "ls", inGroups: true},
	{typed: "ps jobs tasks history squeue sacct qstat", means: "ls"},
	{typed: "info describe inspect", means: "show", inGroups: true},
	{typed: "log", means: "logs"},
	{typed: "tail", means: "logs --tail=10"},
	{typed: "follow", means: "logs --follow"},
	{typed: "stop kill abort terminate scancel qdel", means: "cancel --terminate"},
	{typed: "retry requeue resume", means: "rerun"},
	{typed: "delete remove", means: "rm", inGroups: true},
	{typed: "rm remove", means: "delete", inGroups: true},
	{typed: "result metrics", means: "results"},
	{typed: "best", means: "results --sort=metric --limit=1"},
	{typed: "download fetch", means: "get", inGroups: true},
	{typed: "outputs artifacts", means: "get --list"},
	{typed: "diff", means: "compare"},
	{typed: "explain", means: "why"},
	{typed: "ui dashboard web", means: "console"},
	{typed: "sinfo workers hosts", means: "nodes"},
	{typed: "gpus", means: "gpu ls"},
	{typed: "stats", means: "top"},

	{typed: "continue", advice: "`volley rerun JOB` runs what has failed or was stopped, and `volley wait JOB` continues a job that has not ended"},
	{typed: "restart resubmit", advice: "`volley rerun JOB` runs the failed tasks again, and with --all every task"},
	{typed: "modify", advice: "`volley update JOB` changes a job's timeout, priority or concurrency, and `volley hold JOB` keeps it waiting"},
	{typed: "pause suspend", advice: "`volley hold JOB` keeps its waiting tasks from starting; `volley cancel --terminate JOB` stops it, and `volley rerun JOB` runs what is left"},
	{typed: "watch progress monitor", advice: "`volley wait` shows a job's progress, `volley logs -f` what it prints, and `volley top` the machines"},
	{typed: "output cat", advice: "`volley logs` has what tasks printed, `volley results` what they reported, and `volley get` their files"},
	{typed: "clean cleanup prune purge gc", advice: "`volley rm --older-than 7d` or `volley rm --all` deletes jobs that have ended, and `volley du` shows what takes space"},
	{typed: "export", advice: "`volley results --file results.csv` writes a table, and `volley get` fetches files"},
	{typed: "plot", advice: "`volley results --plot sweep.svg` draws a job, and `volley console` shows charts in a browser"},
	{typed: "exec ssh", advice: "`volley shell JOB` opens a terminal in a task, and `volley run -- COMMAND` starts a job"},
	{typed: "start launch apply", advice: "write `volley run job.yaml` or `volley run -- COMMAND`; with -d it returns at once"},
	{typed: "scontrol", advice: "`volley show`, `volley hold` and `volley update` do its work, and `volley slurm scontrol` takes Slurm's words"},
	{typed: "srun", advice: "write `volley run -- COMMAND`, or `volley slurm srun` with Slurm's options"},
	{typed: "sbatch qsub bsub", advice: "write `volley submit SCRIPT`; `volley slurm install FOLDER` gives you Slurm's own commands"},
	{typed: "array", advice: "write `volley run --array 10 -- COMMAND {index}`"},
	{typed: "parallel xargs each foreach", advice: "write `volley map '*.txt' -- COMMAND {}`, or pipe lines into `volley map -- COMMAND {}`"},
	{typed: "multirun grid tune search agent", advice: "write `volley sweep lr=0.1,0.01 seed=1..5 -- COMMAND`"},
}

func hasWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

func findSubcommand(parent *cobra.Command, name string) *cobra.Command {
	for _, c := range parent.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// translateCommand returns the words for one that is no subcommand of parent, or else advice, or neither. rest follows it.
func translateCommand(parent *cobra.Command, word string, rest []string) (words []string, advice string) {
	for _, s := range commandSynonyms {
		if !hasWord(s.typed, word) || (parent.HasParent() && !s.inGroups) {
			continue
		}
		if s.advice != "" {
			return nil, s.advice
		}
		words = strings.Fields(s.means)
		target := findSubcommand(parent, words[0])
		if findSubcommand(parent, s.withArgument) != nil && (target == nil || len(Translate(target, rest).arguments) > 0) {
			return []string{s.withArgument}, ""
		}
		if target != nil {
			return words, ""
		}
	}
	return nil, ""
}
