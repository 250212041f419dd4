// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// newTree returns some of Volley's commands. A flag is NAME or NAME/LETTER, with = at the end if it takes a value.
func newTree() *cobra.Command {
	add := func(parent *cobra.Command, name, flags string) *cobra.Command {
		c := &cobra.Command{Use: name}
		for flag := range strings.FieldsSeq(flags) {
			names, hasValue := strings.CutSuffix(flag, "=")
			long, short, _ := strings.Cut(names, "/")
			if hasValue {
				c.Flags().StringP(long, short, "", "")
			} else {
				c.Flags().BoolP(long, short, false, "")
			}
		}
		parent.AddCommand(c)
		return c
	}
	root := &cobra.Command{Use: "volley"}
	root.PersistentFlags().String("dir", "", "")
	const ofJobs = "set= fresh jobs/j= gpus= timeout= on= keep-done yes/y mount= "
	for name, flags := range map[string]string{
		"run": ofJobs, "map": ofJobs, "sweep": ofJobs + "min= trials=", "submit": "set= reuse", "version": "", "show": "output/o=",
		"ls": "output/o= state= limit/n= name=", "cancel": "terminate all", "results": "sort= limit= failed", "rm": "force",
	} {
		add(root, name, flags)
	}
	pool := add(root, "pool", "")
	add(pool, "ls", "output=")
	add(pool, "run", "jobs=")
	return root
}

func TestSynonymsAreReplaced(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"-V":                                "version",
		"status":                            "ls",
		"status -o json --failed":           "ls -o json --state=failed",
		"status --json 3":                   "show --output=json 3",
		"--dir stop ps -aq":                 "--dir stop ls --limit=0 --output=name",
		"stop --all":                        "cancel --terminate --all",
		"help kill":                         "help cancel",
		"pool list --json":                  "pool ls --output=json",
		"run --force -- rm --force":         "run --fresh -- rm --force",
		"run --force=false a.yaml":          "run --fresh=false a.yaml",
		"submit a.yaml --force":             "submit a.yaml --reuse=false",
		"run --gpu 1 --time=1h -P4 a.yaml":  "run --gpus=1 --timeout=1h --jobs=4 a.yaml",
		"run --hosts a,b -- x --on":         "run --on=ssh:a,b -- x --on",
		"map --resume -P 4":                 "map --keep-done --jobs=4",
		"sweep --minimize loss --samples 9": "sweep --min=loss --trials=9",
		"results --top 3":                   "results --sort=metric --limit=3",
		"results --sort -acc --top 3":       "results --sort -acc --limit=3",
	} {
		if got := strings.Join(Translate(newTree(), strings.Fields(typed)).Args, " "); got != want {
			t.Errorf("%s: got %q, want %q", typed, got, want)
		}
	}
}

func TestOtherWordsStay(t *testing.T) {
	t.Parallel()
	for _, typed := range []string{
		"", "rm --force", "results --failed", "show status", "ls --name --json", "ls --name", "run -yj --force", "run -", "-o json ls",
		"pool ps", "pool run --workers 2", "ls --priority 3", "run --nonsense --force", "run -é", "__complete log", "nope ps",
	} {
		l := Translate(newTree(), strings.Fields(typed))
		if got := strings.Join(l.Args, " "); got != typed || l.Refusal != nil {
			t.Errorf("%s: got %q, %v", typed, got, l.Refusal)
		}
	}
}

func TestRefusalsNameOurWords(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"clean":                         "`volley rm --all`",
		"xargs -P 4":                    "`volley map ",
		"run --resume":                  "add --keep-done",
		"submit -P 4":                   "write --set concurrency=N",
		"run --gpu -- x":                "write --gpus VALUE",
		"run --on slurm --hosts a":      "write --on ssh:VALUE",
		"ls --json=false":               "write --output=json",
		"run --priority 5":              "write --set priority=5",
		"run --max-failures=3":          "write --set maxFailures=3",
		"run --sampler tpe":             "write --set sweep.sampler=tpe",
		"run --retry.attempts -- x":     "write --set retry.attempts=VALUE",
		"run --exclusive a.yaml":        "write --set resources.exclusive=true",
		"run --read-only":               "write --set image.readOnly=true",
		"run --pass-env [A,B] job.yaml": "write --set 'passEnv=[A,B]'",
	} {
		if got := Translate(newTree(), strings.Fields(typed)).Refusal; got == nil || !strings.Contains(got.Error(), want) {
			t.Errorf("%s: got %v, want %q", typed, got, want)
		}
	}
}

func TestMissingDashesAreAdded(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"train.py": "print(1)\n", "x.sh": "#!/bin/sh\n", "job.sh": "run: echo\n", "slurm.sh": "#!/bin/sh\n#SBATCH -N 1\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for typed, want := range map[string]string{
		"run python train.py --lr 0.1":         "volley run -- python train.py --lr 0.1",
		"run --gpu 1 python train.py --force":  "volley run --gpu 1 -- python train.py --force",
		"run train.py --lr 0.1":                "volley run -- python3 train.py --lr 0.1",
		"run train.py --gpus 1":                "volley run --gpus 1 -- python3 train.py",
		"submit x.sh $HOME":                    "volley submit -- ./x.sh '$HOME'",
		"run echo_a_|_wc":                      "volley run -- sh -c 'echo a | wc'",
		"sweep lr=1,2 train.py --rate {lr}":    "volley sweep lr=1,2 -- python3 train.py --rate {lr}",
		"map *.txt train.py wc -l {}":          "volley map '*.txt' train.py -- wc -l {}",
		"run job.sh --lr 1":                    "",
		"run slurm.sh --on slurm":              "",
		"run missing.yaml echo":                "",
		"run python --nonsense -- python a.py": "",
		"show python --lr 1":                   "",
	} {
		words := strings.Fields(typed)
		words[1] = strings.ReplaceAll(words[1], "_", " ")
		if got := Translate(newTree(), words).AddMissingDashes(); got != want {
			t.Errorf("%s: got %q, want %q", typed, got, want)
		}
	}
}
