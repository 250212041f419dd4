// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/notifykind"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var notifyFields = []field[*volleyv1.Notify]{
	{
		key: "to", typ: "name", def: "required", doc: "A receiver, as `volley notify ls` lists them.", example: "to: ops",
		read: func(d *decoder, n *node, path string, ask *volleyv1.Notify) { ask.To = d.name(n, path) },
	},
	{
		key: "on", typ: "word | list", def: "[ended, late, stuck]", example: "on: [failed, stuck]", read: readNotifyKinds,
		doc: "Of `started`, `succeeded`, `failed` (which includes `cancelled`), `cancelled`, `ended`, `late` and `stuck`.",
	},
	{
		key: "tasks", typ: "boolean", def: "false", doc: "For each task too, or for each step of a flow.", example: "tasks: true",
		read: func(d *decoder, n *node, path string, ask *volleyv1.Notify) { ask.Tasks = d.boolean(n, path) },
	},
	{
		key: "stuckAfter", typ: "duration", def: "30m", example: "stuckAfter: 2h",
		doc: "It is stuck when no task of it, or of a job that it waits for, has run for so long, or when a task has been unusually silent for so long.",
		read: func(d *decoder, n *node, path string, ask *volleyv1.Notify) {
			ms, _ := d.duration(n, path)
			ask.StuckAfterMs = max(ms, 1)
		},
	},
}

func readNotify(d *decoder, n *node, path string, s jobSpec) {
	s.Notify = nil
	if n.kind != kindList {
		s.Notify = append(s.Notify, readNotifyItem(d, n, path))
	}
	for i, item := range n.items {
		s.Notify = append(s.Notify, readNotifyItem(d, item, indexPath(path, i)))
	}
}

func readNotifyItem(d *decoder, n *node, path string) *volleyv1.Notify {
	ask := &volleyv1.Notify{}
	if n.kind != kindMap {
		ask.To = d.name(n, path)
	} else if readFields(d, n, path, notifyFields, ask) {
		requireKeys(d, n, path, notifyFields, "to")
	}
	if ask.StuckAfterMs > 0 && !slices.Contains(notifykind.OrDefault(ask.On), "stuck") {
		d.errorf(n.entry("stuckAfter").key, path, "add `stuck` to `on`", "%s.stuckAfter has no effect", path)
	}
	return ask
}

func readNotifyKinds(d *decoder, n *node, path string, ask *volleyv1.Notify) {
	items := n.items
	if n.kind != kindList {
		items = []*node{n}
	}
	if len(items) == 0 {
		d.errorf(n, path, "for example, on: [failed, stuck]", "%s is empty", path)
	}
	for _, item := range items {
		words, ok := d.text(item, path)
		kinds, err := notifykind.Parse([]string{words}, notifykind.OfJobs())
		if ok && err != nil {
			d.errorf(item, path, "", "%s: %v", path, err)
		}
		ask.On = append(ask.On, kinds...)
	}
}

// addReceivers applies Options.Notify.
func addReceivers(spec *volleyv1.JobSpec, names []string) {
	for _, name := range names {
		spec.Notify = append(spec.Notify, &volleyv1.Notify{To: name})
	}
}
