// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var outputFields = []field[*volleyv1.Outputs]{
	{
		key: "files", typ: "list of paths", example: `files: [model.pt, "plots/*.png"]`, read: readOutputFiles,
		doc: "Files, folders and globs below the directory in which the task starts. One without wildcards must exist when the task ends.",
	},
	{
		key: "to", typ: "path | URL", example: `to: "runs/{index}"`,
		doc:  "A folder, relative to the job file, or an `s3://` URL that they are also copied to. If there is one file, and this has its extension, it is the file's new name.",
		read: func(d *decoder, n *node, path string, o *volleyv1.Outputs) { o.To, _ = d.text(n, path) },
	},
}

func readOutputs(d *decoder, n *node, path string, s jobSpec) {
	s.Outputs = &volleyv1.Outputs{}
	if n.kind != kindMap {
		readOutputFiles(d, n, path, s.Outputs)
		return
	}
	readFields(d, n, path, outputFields, s.Outputs)
	requireKeys(d, n, path, outputFields, "files")
}

func readOutputFiles(d *decoder, n *node, path string, o *volleyv1.Outputs) {
	items, _ := d.list(n, path, "paths")
	for i, item := range items {
		text, _ := d.text(item, indexPath(path, i))
		o.Files = append(o.Files, text)
	}
}

// checkOutputTemplates checks and translates the placeholders of outputs, which may name the fields of one record
// even if a process gets many.
func checkOutputTemplates(r *report, spec *volleyv1.JobSpec, sc scope, root *node) {
	o, n := spec.GetOutputs(), root.get("outputs")
	if o == nil || n == nil {
		return
	}
	sc.manyRecords = ""
	c := newTemplateChecker(r, spec, sc)
	check := func(n *node, path string, inSpec *string) {
		c.checkTemplate(n, path, inVariable)
		*inSpec, _ = c.scope.translate(*inSpec)
	}
	if to := n.get("to"); to != nil {
		check(to, "outputs.to", &o.To)
	}
	if n.kind == kindMap {
		n = n.get("files")
	}
	for i, item := range listItems(n) {
		check(item, indexPath("outputs.files", i), &o.Files[i])
	}
}
