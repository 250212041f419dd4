// SPDX-License-Identifier: Apache-2.0

package e2e

import "testing"

// TestExperimentsOutlastAYear: a folder keeps what a person has made, also what a sweep has from a job that is gone.
func TestExperimentsOutlastAYear(t *testing.T) {
	t.Parallel()
	f := &sharedFolder{folder: newFolder(t), program: volley}
	f.write("train.yaml", `
run: echo weights > model.txt; date > $VOLLEY_CHECKPOINT_DIR/state; echo loss={rate}
sweep: {params: {rate: [0.1, 0.5]}}
metric: {name: loss, goal: min, pattern: 'loss=(\S+)'}
outputs: [model.txt]
checkpoint: {}`)
	f.write("flow.yaml", "steps: {prepare: {run: echo prepared}, fit: {after: prepare, run: date > m, outputs: [m]}}")
	f.write("plot.yaml", "run: echo plotted")
	f.tell(story{lines: `
		0 run train.yaml
		0 run train.yaml => 2 done before
		0 rm 1
		0 run plot.yaml
		0 run flow.yaml`}, "today")

	f.program = yearLaterProgram(t)
	f.tell(story{lines: `
		4 logs plot => job 3 (plot) has aged
		0 run train.yaml --set name=other
		0 get train --best 1 --to best => 1 file
		0 logs train:1 => loss=0.5
		0 checkpoint get train:0 saved
		0 logs flow.prepare => prepared
		0 run train.yaml => 2 done before
		4 show 3 => job 3 (plot) has aged`}, "a year later")
}
