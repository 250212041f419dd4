// SPDX-License-Identifier: Apache-2.0

package jobfile

// SubmitSettings is the key `submit`. It is for the command, and no part of the job.
type SubmitSettings struct{ Reuse, Start bool }

var submitFields = []field[*SubmitSettings]{
	{
		key: "reuse", typ: "true | false", def: "false", doc: "Reuses results as `volley run` does. The flag `--reuse` wins.", example: "reuse: true",
		read: func(d *decoder, n *node, path string, s *SubmitSettings) { s.Reuse = d.boolean(n, path) },
	},
	{
		key: "start", typ: "true | false", def: "false", doc: "Starts a job for this machine at once, in a background process that ends with the work.", example: "start: true",
		read: func(d *decoder, n *node, path string, s *SubmitSettings) { s.Start = d.boolean(n, path) },
	},
}

// decodeSubmit takes nil for a file without the key.
func decodeSubmit(d *decoder, n *node) (s SubmitSettings) {
	if n != nil {
		readFields(d, n, "submit", submitFields, &s)
	}
	return s
}
