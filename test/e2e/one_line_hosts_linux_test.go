// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// typeLine runs a shell line in which `volley` is the program under test, and wants it to succeed.
func typeLine(f folder, line string) (stdout, stderr string) {
	f.t.Helper()
	cmd := waittest.Command(f.t, "sh", "-ec", `PATH=$0:$PATH; `+line, filepath.Dir(volley))
	cmd.Dir = f.dir
	cmd.Env = append(os.Environ(), f.env...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		f.t.Fatalf("%s: %v\n%s%s", line, err, errs.String(), out)
	}
	return string(out), errs.String()
}

// mapProject is hidden from git, whose files tasks would get anyway.
const mapProject = `
-- .gitignore --
*
-- setup.sh --
mkdir -p out/in many; chmod +x convert in/b.txt
for i in $(seq 260); do echo $i > many/$i.dat; echo "echo $i"; done > commands.txt
echo 'python3 last.py > out/last' >> commands.txt
touch -d 2020-01-01 in/*
-- convert --
#!/bin/sh
grep -qv broken "$1" && tr a-z A-Z < "$1" > "$2" && echo "$1"
-- in/a 1.txt --
apple
-- in/b.txt --
broken
-- labels/b.label --
fruit
-- rows.csv --
id,source file
b,./in/b.txt
-- last.py --
import helper
-- helper.py --
print("helped")
`

func TestMapOnHostsIsAsOnThisMachine(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"one line after another": {
			`volley map 'in/*.txt' ON -- ./convert {} out/{stem}.up || echo "status $?"`,
			`echo berry > in/b.txt; echo cherry > in/c.txt; volley map 'in/*.txt' --keep-done ON -- ./convert {} out/{stem}.up`,
			`volley map 'out/*.up' ON -- ./convert {} {}.again`,
		},
		"kinds of records": {
			`volley map in/*.txt ON -- 'gzip -k {}; cp {} out/{}; sed -i s/e/E/ {}; wc -l {}'`,
			`volley map rows.csv ON -- wc -c '{source file}' labels/{id}.label`,
			`volley map '/OUTSIDE/*.txt' ON -- cat`,
		},
		"many records": {
			`find ./many | sort | volley map ON -- 'test -d {} || wc -c {}'`,
			`volley map ON < commands.txt`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab := hoststest.New(t)
			lab.AddHost("gpu1")
			here := newGitProject(t, txtar.Parse([]byte(mapProject)), lab.DebianEnv)
			there := newGitProject(t, txtar.Parse([]byte(mapProject)), lab.DebianEnv)
			outside := folder{t: t, dir: t.TempDir()}
			outside.write("far.txt", "far\n")
			for _, line := range lines {
				want, _ := typeLine(here, strings.NewReplacer(" ON", "", "/OUTSIDE", outside.dir).Replace(line))
				got, errs := typeLine(there, strings.NewReplacer(" ON", " --on 'ssh:gpu1 --worker-arg=--notices=none'", "/OUTSIDE", outside.dir).Replace(line))
				diff := cmp.Diff(want, got) + cmp.Diff(describeProjectFiles(here), describeProjectFiles(there))
				if diff != "" || want == "" || hasWarning(errs) {
					t.Fatalf("%s (-here +there):\n%s\n%s", line, diff, errs)
				}
			}
		})
	}
}

const trainingProject = `
-- train.py --
import os, sys
assert os.environ["CUDA_VISIBLE_DEVICES"]
if sys.argv[1:]:
    assert sys.argv[1] == "--rate" and 1e-5 <= float(sys.argv[2]) <= 1e-1
    print("acc=0.75")
`

const torchrunStandIn = `#!/bin/sh
gpus=$(echo "$CUDA_VISIBLE_DEVICES" | tr , ' ' | wc -w)
python3 "$@" && echo "$PET_NNODES nodes, $PET_NPROC_PER_NODE processes, $gpus GPUs" > "node$PET_NODE_RANK.txt"
`

func TestLinesOnHostsWithGPUs(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	for _, name := range []string{"gpu1", "gpu2"} {
		host := lab.AddHost(name)
		host.WriteFile(hoststest.Home+"/gpus.yaml", "devices: [{count: 8, name: NVIDIA H200, memory: 141GiB}]\n")
		host.WriteFile(hoststest.Home+"/torchrun", torchrunStandIn)
		host.WriteFile(hoststest.Home+"/nvidia-smi", "#!/bin/sh\n"+strings.Repeat("echo 144384, NVIDIA H200\n", 8))
		host.Run(`mkdir -p bin; install torchrun nvidia-smi bin; ln -s /usr/bin/python3 bin/python; echo 'export PATH=$HOME/bin:$PATH' >> .bashrc`)
	}
	const on = "--on 'ssh:gpu1,gpu2 --worker-arg=--notices=none --worker-arg=--fake-gpus=" + hoststest.Home + "/gpus.yaml'"
	f := newGitProject(t, txtar.Parse([]byte(trainingProject)), lab.Env)

	out, errs := typeLine(f, "volley sweep 'lr=log(1e-5,1e-1)' --trials 40 --max acc --gpus 0.5 "+on+" -- python train.py --rate {lr}")
	if !strings.Contains(out, "40 succeeded") || !strings.Contains(out, "0.75") {
		t.Errorf("the sweep has not ranked 40 points:\n%s%s", errs, out)
	}
	typeLine(f, "volley run --nodes 2 --gpus 8 "+on+" -- torchrun train.py")
	if got, _ := typeLine(f, "cat node0.txt node1.txt"); got != strings.Repeat("2 nodes, 8 processes, 8 GPUs\n", 2) {
		t.Errorf("torchrun has seen:\n%s", got)
	}
}
