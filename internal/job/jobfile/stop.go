// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/stoprule"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var stopFields = []field[*volleyv1.StopRule]{
	{
		key: "rule", typ: "asha | median", def: "required", example: "rule: asha", read: readStopMethod,
		doc: "`asha` lets the best part of the tasks go on; `median` stops those that are worse than the median.",
	},
	{
		key: "minStep", typ: "integer", def: "1", doc: "The first step at which tasks are compared.", example: "minStep: 5",
		read: func(d *decoder, n *node, path string, r *volleyv1.StopRule) {
			v, _ := d.integer(n, path, 1, metrichistory.MaxStep)
			r.MinStep = uint64(v)
		},
	},
	{
		key: "maxStep", typ: "integer", doc: "A task that has reached this step runs to its end.", example: "maxStep: 80",
		read: func(d *decoder, n *node, path string, r *volleyv1.StopRule) {
			v, _ := d.integer(n, path, 1, metrichistory.MaxStep)
			r.MaxStep = uint64(v)
		},
	},
	{
		key: "factor", typ: "integer", def: "3", doc: "With `asha`, one in this many tasks goes on, for this many times the steps.", example: "factor: 4",
		read: func(d *decoder, n *node, path string, r *volleyv1.StopRule) {
			v, _ := d.integer(n, path, 2, stoprule.MaxFactor)
			r.Factor = uint32(v)
		},
	},
	{
		key: "minTasks", typ: "integer", def: "3; 5 with median", doc: "No task is stopped at a step that fewer have reached.", example: "minTasks: 10",
		read: func(d *decoder, n *node, path string, r *volleyv1.StopRule) {
			v, _ := d.integer(n, path, 2, 1e9)
			r.MinTasks = uint32(v)
		},
	},
}

func readStop(d *decoder, n *node, path string, s jobSpec) {
	s.Stop = &volleyv1.StopRule{}
	if n.kind != kindMap {
		readStopMethod(d, n, path, s.Stop)
	} else if readFields(d, n, path, stopFields, s.Stop) {
		requireKeys(d, n, path, stopFields, "rule")
	}
}

func readStopMethod(d *decoder, n *node, path string, r *volleyv1.StopRule) {
	r.Method, _ = oneOf(d, n, path, false, []string{"asha", "median"}, []volleyv1.StopMethod{volleyv1.StopMethod_STOP_METHOD_ASHA, volleyv1.StopMethod_STOP_METHOD_MEDIAN})
}
