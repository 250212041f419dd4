// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestSweepThatNothingReads(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		program, script, params string
		isUnread                bool
	}{
		{script: "python train.py", isUnread: true},
		{script: ". venv/bin/activate\nf() { echo $1; }\nf a | awk '{print $1}' # \"$@\"", isUnread: true},
		{program: "command: [./go.sh, '--lr={lr}']", script: "train", isUnread: true},
		{program: "command: [timeout, 1h, sh, -e, go.sh]", script: "train", isUnread: true},
		{program: "run: bash go.sh {lr} | tee log", script: "train", isUnread: true},
		{program: "command: [sh, -c, 'bash go.sh {lr}']", script: "train", isUnread: true},
		{program: "run: sh go.sh", script: "train", params: "lr: {log: [1, 9], steps: 2}", isUnread: true},

		{script: `train "$@"`},
		{script: "train --lr ${1#*=}"},
		{script: "for word; do train $word; done"},
		{script: "while getopts l: option; do :; done"},
		{script: ". utils/parse_options.sh"},
		{script: `eval 'train "$1"'`},
		{script: "train $VOLLEY_PARAM_LR"},
		{script: "python reader.py"},
		{script: "train", params: "seed: [1, 2], lr: [0.1], again: {repeat: 2}"},
		{program: "command: [bash, go.sh]\nenv: {LR: '{lr}'}", script: "train"},
		{program: "run: LR={lr} bash go.sh", script: "train"},
		{program: "run: echo {lr} > lr.txt; bash go.sh", script: "train"},
		{program: "run: cd other; bash go.sh {lr}", script: "train"},
		{program: "command: [python, train.py]"},
		{program: "run: sleep 1; echo ok"},
	} {
		dir := tree(t, files{"go.sh*": "#!/bin/bash\n" + tt.script + "\n", "train.py": "", "reader.py": "import os\nos.environ['VOLLEY_PARAMS']\n"})
		job := cmp.Or(tt.program, "command: [bash, go.sh, '{args}']") + "\nsweep: {params: {" + cmp.Or(tt.params, "lr: [0.1, 0.2]") + "}}"
		if got := finding.ParametersNotRead.IsIn(loadIn(t, dir, job, Options{}).Warnings); got != tt.isUnread {
			t.Errorf("%q with the script %q: unread is %t", job, tt.script, got)
		}
	}
}
