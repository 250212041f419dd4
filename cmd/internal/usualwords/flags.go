// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/job/jobfile"
)

// flagSynonym gives a meaning to flags that a command lacks. It holds only if the command has the flag in means.
type flagSynonym struct {
	// typed and on are lists with spaces. on has the commands; empty: all.
	typed, on string
	// means is `--flag` for another name, `--flag=value` for a switch, or `--flag=prefix…` for a part of a value.
	means string
	// implies is added, unless the user has typed that flag.
	implies string
	// advice is set if the flag is not replaced.
	advice string
}

// jobCommands make a job of a COMMAND after `--`.
const jobCommands = "run submit sweep map"

// flagSynonyms decide in their order.
var flagSynonyms = []flagSynonym{
	{typed: "--gpu --num-gpus --gpus-per-task --gpus-per-node", on: jobCommands, means: "--gpus"},
	{typed: "--cpu --num-cpus --cpus-per-task", on: jobCommands, means: "--cpus"},
	{typed: "--mem --ram", means: "--memory"},
	{typed: "--num-nodes --nnodes", on: jobCommands, means: "--nodes"},
	{typed: "--time --time-limit --walltime", means: "--timeout"},
	{typed: "--retry --max-retries", means: "--retries"},
	{typed: "--job-name -J", on: jobCommands, means: "--name"},
	{typed: "--rate-limit", means: "--rate"},
	{typed: "--parallel --workers --max-procs --n-jobs -P", on: jobCommands + " dev", means: "--jobs"},
	{typed: "--hosts --host --ssh --sshlogin -S", on: jobCommands, means: "--on=ssh:…"},
	{typed: "--pool", on: jobCommands, means: "--on"},
	{typed: "--background --bg --detached --no-wait --async", means: "--detach"},
	{typed: "--dryrun --dry", means: "--dry-run"},
	{typed: "--force --no-cache", means: "--fresh"},
	{typed: "--force --no-cache --fresh", means: "--reuse=false"},
	{typed: "--resume --resume-failed", on: "map", means: "--keep-done"},
	{typed: "--keep-order -k", on: "map", means: "--logs"},
	{typed: "--sep --separator", on: "map", means: "--colsep"},
	{typed: "--batch-size --max-args -N -L", on: "map", means: "--batch"},
	{typed: "--zip --link", on: "sweep", means: "--set=sweep.sampler=zip"},
	{typed: "--fail-fast", means: "--keep-going=false"},
	{typed: "--quiet -q", means: "--watch=false"},
	{typed: "--progress --bar --eta", means: "--watch"},
	{typed: "--follow --stream", means: "--logs"},
	{typed: "-e", on: jobCommands, means: "--env"},
	{typed: "--secrets", on: jobCommands, means: "--secret"},
	{typed: "--tags", on: jobCommands, means: "--tag"},
	{typed: "--minimize --minimise", on: jobCommands, means: "--min"},
	{typed: "--maximize --maximise", on: jobCommands, means: "--max"},
	{typed: "--samples --num-samples --n-trials --num-trials --max-trials --count", means: "--trials"},

	{typed: "--json", means: "--output=json"},
	{typed: "--yaml", means: "--output=yaml"},
	{typed: "--csv", means: "--output=csv"},
	{typed: "--wide", means: "--output=wide"},
	{typed: "--format", means: "--output"},
	{typed: "--quiet -q", on: "ls submit", means: "--output=name"},
	{typed: "--failed", means: "--state=failed"},
	{typed: "--succeeded", means: "--state=succeeded"},
	{typed: "--running", means: "--state=running"},
	{typed: "--status", means: "--state"},
	{typed: "--me --mine", on: "ls", means: "--user=me"},
	{typed: "-u", on: "ls", means: "--user"},
	{typed: "--all -a", on: "ls", means: "--limit=0"},
	{typed: "-a", means: "--all"},
	{typed: "--last --tail", on: "ls", means: "--limit"},
	{typed: "--last --lines", means: "--tail"},
	{typed: "--watch -w", means: "--follow"},
	{typed: "--top", means: "--best"},
	{typed: "--top --best", on: "results", means: "--limit", implies: "--sort=metric"},
	{typed: "--out --dest --out-dir --output-dir --into", on: "get", means: "--to"},
	{typed: "--out --to --save", on: "results", means: "--file"},
	{typed: "--sort-by --order-by", means: "--sort"},
	{typed: "--group-by", means: "--by"},
	{typed: "--filter", means: "--where"},
	{typed: "--force -f -9", on: "cancel", means: "--terminate"},

	{typed: "--force --fresh", on: "rerun", means: "--all", advice: "--all runs every task again, and replaces the results"},
	{typed: "--resume --continue", means: "--keep-done", advice: "the same line resumes a sweep or the run of a job file; for a COMMAND, or after a change, add --keep-done"},
	{typed: "--parallel --workers --jobs -P -j", means: "--set", advice: "write --set concurrency=N"},
	{typed: "--cores --threads", on: jobCommands, means: "--cpus", advice: "--cpus N is for each task, and --set concurrency=N says how many run at once"},
	{typed: "--gres", means: "--gpus", advice: "write --gpus N"},
	{typed: "--partition", on: jobCommands, means: "--on", advice: "write --on 'slurm -- -p PARTITION', or --set queue=NAME for a queue of Volley"},
	{typed: "--after --dependency", means: "--set", advice: "write --set 'dependsOn=[JOB]' to wait for its success, or 'dependsOn=[{job: JOB, type: ENDED}]' for any end"},
	{typed: "--delay", means: "--rate", advice: "write --rate 1/2s for one start in two seconds"},
	{typed: "--metric --goal", on: "sweep", means: "--min", advice: "write --min NAME or --max NAME"},
	{typed: "--min --max", on: "map", means: "--set", advice: "a sweep ranks its tasks, also those of a table: write `volley sweep points.csv --min loss -- COMMAND`, or `volley sweep 'file=in/*' --min loss -- COMMAND {file}`"},
	{typed: "--failed --running --succeeded --state", on: "show", means: "--help", advice: "`volley ls JOB` lists the tasks of a job, and takes this flag"},
	{typed: "--multirun --sweep --grid", on: "run submit", means: "--set", advice: "write `volley sweep lr=0.1,0.01 -- COMMAND`"},
	{typed: "--header", on: "map", means: "--set", advice: "leave it out, and name the columns of the header, as in `volley map rows.csv -- echo {id} {url}`"},
	{typed: "--pipe", on: "map", means: "--set", advice: "for 100 lines on each task's standard input, write --set map.shard.rows=100 -- 'COMMAND < {records}'"},
	{typed: "--exclude --where --filter", on: "sweep", means: "--set", advice: `write --set 'sweep.exclude=depth == 8 && opt == "sgd"'`},
	{typed: "--proxy", means: "--set", advice: "write --set 'proxy={HOST: LIMIT}'"},
	{typed: "--limit", on: "map", means: "--set", advice: "write --set limits=NAME for a rate limit, or pipe the first records in, as in `ls in/* | head -2 | volley map -- COMMAND`"},
	{typed: "--head --first --sample", on: "map", means: "--set", advice: "pipe the first records in, as in `ls in/* | head -2 | volley map -- COMMAND`"},
	{typed: "--best", on: "show", means: "--help", advice: "`volley best JOB` has the INDEX of the best point; then write JOB:INDEX"},
	{typed: "--timeout --time --memory --mem --cpus --gpus --retries --set --on", on: "rerun", means: "--all", advice: "rerun repeats a job unchanged; type its own line again with this flag and --keep-done"},
	{typed: "--detach -d --wait --follow -f", on: "rerun", means: "--all", advice: "leave it out: rerun returns at once, and `volley wait JOB` or `volley logs -f JOB` follows the job"},
	{typed: "--repeat --repeats --runs --seeds", on: "sweep", means: "--set", advice: "add seed=1..3, or, if the program takes no seed, run=1..3 and --env RUN={run}"},
	{typed: "--halt", means: "--keep-going", advice: "--keep-going=false stops at the first failure"},
	{typed: "--task --index", on: "logs show get rerun cancel why", means: "--help", advice: "write JOB:INDEX, such as 3:0"},
	{typed: "-I", on: "map", means: "--set", advice: "leave it out: {} stands for the line or file"},
	{typed: "--file -f", on: "run submit", means: "--set", advice: "a job file needs no flag, and --set sweep.file=FILE names a table of points"},
	{typed: "--wait", on: "submit", means: "--set", advice: "`volley run` submits a job and waits for it"},
	{typed: "--watch -w", on: "ls show", means: "--output", advice: "`volley wait` shows a job's progress, and `volley top` all that runs"},
	{typed: "--volume", means: "--mount", advice: "write --mount SOURCE:TARGET"},
	{typed: "--entrypoint", means: "--mount", advice: "write --set 'image.entrypoint=[PROGRAM]', or the program after `--`"},
	{typed: "--shm-size", means: "--mount", advice: "write --set image.sharedMemory=8GiB"},
}

// findFlag returns the command's flag for `--name`, `--name=value` or `-n`, or nil.
func findFlag(cmd *cobra.Command, word string) *pflag.Flag {
	cmd.InitDefaultHelpFlag() // it also merges the inherited flags
	if long, isLong := strings.CutPrefix(word, "--"); isLong {
		name, _, _ := strings.Cut(long, "=")
		return cmd.Flags().Lookup(name)
	}
	return cmd.Flags().ShorthandLookup(word[1:2])
}

func isFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

func needsValue(f *pflag.Flag) bool { return f.NoOptDefVal == "" }

// isAmong reports whether cmd is directly below the root, and in the list.
func isAmong(cmd *cobra.Command, list string) bool {
	return cmd.Parent() == cmd.Root() && hasWord(list, cmd.Name())
}

func findFlagSynonym(cmd *cobra.Command, name string) (flagSynonym, bool) {
	for _, s := range flagSynonyms {
		isForCommand := s.on == "" || isAmong(cmd, s.on)
		if isForCommand && hasWord(s.typed, name) && findFlag(cmd, s.means) != nil {
			return s, true
		}
	}
	return flagSynonym{}, false
}

// splitFlag divides `--name=value` into `--name` and `=value`, and `-P4` into `-P` and `4`.
func splitFlag(word string) (name, attached string) {
	if !strings.HasPrefix(word, "--") {
		return word[:2], word[2:]
	}
	name, _, _ = strings.Cut(word, "=")
	return name, word[len(name):]
}

// takesNextWord reports whether a known flag, or a group such as -fn, has its value in the next word.
func takesNextWord(cmd *cobra.Command, word string) bool {
	f := findFlag(cmd, word)
	_, attached := splitFlag(word)
	switch {
	case f == nil:
		return false
	case attached == "":
		return needsValue(f)
	case needsValue(f), attached[0] == '=':
		return false
	}
	return takesNextWord(cmd, "-"+attached)
}

// adviseOnKey says how to set the keys of a job that a flag may mean. It is empty if there are none. value may be empty.
func adviseOnKey(cmd *cobra.Command, name, value string) string {
	if findFlag(cmd, "--set") == nil {
		return ""
	}
	var choices []string
	for _, key := range jobfile.FindKeys(name) {
		example := "VALUE"
		if key.IsSwitch {
			example = "true"
		}
		if !key.IsSwitch || value == "false" { // any other word after a switch is not its value
			example = cmp.Or(value, example)
		}
		choices = append(choices, joinForShell([]string{"--set", key.Path + "=" + example}))
	}
	if choices == nil {
		return ""
	}
	return "write " + strings.Join(choices, " or ")
}
