// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func optionsOf(args string) Options { return ParseOptions(strings.Fields(args)) }

func format(options Options) string { return strings.Join(FormatOptions(options), " ") }

func checkEqual[T any](t *testing.T, input string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%q (-want +got):\n%s", input, diff)
	}
}

func checkError(t *testing.T, input, want string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%q: got the error %v, want one with %q", input, err, want)
	}
}

func TestParseArgs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ line, want, rest string }{
		{"sbatch -n4 -c 2 --mem=1G --time 5 a.sh -n 9", "--cpus-per-task=2 --mem=1G --ntasks=4 --time=5", "a.sh -n 9"},
		{"sbatch --part=p --job x --cpus-per-t 2", "--cpus-per-task=2 --job-name=x --partition=p", ""},
		{"sbatch --tasks-per-node=2 --workdir /w", "--chdir=/w --ntasks-per-node=2", ""},
		{"sbatch -HWn2 a.sh", "--hold --ntasks=2 --wait", "a.sh"},
		{"sbatch --exclusive a.sh :", "--exclusive", "a.sh :"},
		{"sbatch --nice=5 -J -x -- -a.sh", "--job-name=-x --nice=5", "-a.sh"},
		{"sbatch -t 1 -t 2 --no-requeue --requeue", "--requeue --time=2", ""},
		{"sbatch --dependency= a.sh", "--dependency=", "a.sh"},
		{"srun -lu -K1 -W 5 --cpu_bind=cores prog", "--cpu-bind=cores --kill-on-bad-exit=1 --label --unbuffered --wait=5", "prog"},
		{"srun -K --pty bash -i", "--kill-on-bad-exit --pty", "bash -i"},
	} {
		words := strings.Fields(c.line)
		options, rest, err := ParseArgs(words[0], words[1:])
		checkEqual(t, c.line, nil, err)
		checkEqual(t, c.line, c.want, format(options))
		checkEqual(t, c.line, c.rest, strings.Join(rest, " "))
		checkEqual(t, c.line, options, ParseOptions(FormatOptions(options)))
	}
}

func TestParseArgsRefuses(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"sbatch --partiton=p":    `sbatch has no option "--partiton": did you mean --partition?`,
		"sbatch --cpus=2":        "--cpus is ambiguous: it may be --cpus-per-gpu, --cpus-per-task",
		"sbatch --pty":           `no option "--pty"`,
		"srun --array=1-2":       `srun has no option "--array"`,
		"sbatch -Hé":             `no option "-é"`,
		"sbatch -t":              "--time needs a value",
		"sbatch --hold=1":        "--hold takes no value",
		"sbatch --uid=7":         "--uid is not supported",
		"sbatch --export-file f": "--export-file is not supported",
		"sbatch -n1 : -n2 a.sh":  "heterogeneous",
		"srun -n1 a : -n2 b":     "heterogeneous",
	} {
		words := strings.Fields(line)
		_, _, err := ParseArgs(words[0], words[1:])
		checkError(t, line, want, err)
	}
}

func TestEveryNameMeansOneOption(t *testing.T) {
	t.Parallel()
	for _, command := range []string{onlySbatch, onlySrun} {
		seen := map[string]bool{}
		for _, o := range optionTable {
			if !o.isOf(command) {
				continue
			}
			if seen[o.name] || seen[string(o.letter)] {
				t.Errorf("%s has the name or letter of %s twice", command, o.name)
			}
			seen[o.name] = true
			seen[string(o.letter)] = o.letter != 0
		}
		for variable, name := range inputVariables[command] {
			if !seen[name] {
				t.Errorf("%s sets %s, which %s lacks", variable, name, command)
			}
		}
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ earlier, later, want string }{
		{"--time=1 --job-name=a", "--time=2", "--job-name=a --time=2"},
		{"--mem-per-cpu=1G", "--mem=2G", "--mem=2G"},
		{"--cpus-per-gpu=2 --no-requeue", "--cpus-per-task=1 --requeue", "--cpus-per-task=1 --requeue"},
		{"--gres=gpu:2", "--gpus=1", "--gpus=1"},
		{"--gres=gpu:2,scratch:9", "--gpus=1", "--gpus=1 --gres=scratch:9"},
		{"--gpus=2", "--gres=gpu:1", "--gres=gpu:1"},
		{"--gpus=2", "--gres=scratch:9", "--gpus=2 --gres=scratch:9"},
		{"", "--gres=gpu:2 --gpus-per-task=1", "--gpus-per-task=1 --gres=gpu:2"},
	} {
		earlier := optionsOf(c.earlier)
		checkEqual(t, c.later, c.want, format(Merge(earlier, nil, optionsOf(c.later))))
		checkEqual(t, c.earlier, optionsOf(c.earlier), earlier)
	}
}

func TestFromEnvironment(t *testing.T) {
	t.Parallel()
	env := optionsOf("SBATCH_TIMELIMIT=5 SBATCH_ACCOUNT= SBATCH_EXCLUSIVE= SBATCH_WAIT=1 SBATCH_REQUEUE=0 SLURM_LABELIO=1 SLURM_NTASKS=4")
	getenv := func(name string) (string, bool) { return env[name], env.HasAny(name) }
	checkEqual(t, "sbatch", "--exclusive --time=5 --wait", format(FromEnvironment("sbatch", getenv)))
	checkEqual(t, "srun", "--label", format(FromEnvironment("srun", getenv)))
}

func TestListWithoutEffect(t *testing.T) {
	t.Parallel()
	args := "--mail-type=END --nice --partition=p --parsable --wait --time=1 --shell=sh --gres=gpu:1,scratch:9 --tres-per-task=cpu=2"
	checkEqual(t, args, []string{"--gres=scratch:9", "--mail-type", "--nice"}, ListWithoutEffect(optionsOf(args)))
}
