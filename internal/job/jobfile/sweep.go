// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/job/sampler"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	samplerWords  = []string{"grid", "zip", "random", "sobol", "lhs", "list", "file", "gp", "tpe"}
	samplerValues = []volleyv1.Sampler{
		volleyv1.Sampler_SAMPLER_GRID, volleyv1.Sampler_SAMPLER_ZIP, volleyv1.Sampler_SAMPLER_RANDOM,
		volleyv1.Sampler_SAMPLER_SOBOL, volleyv1.Sampler_SAMPLER_LHS, volleyv1.Sampler_SAMPLER_LIST, volleyv1.Sampler_SAMPLER_FILE,
		volleyv1.Sampler_SAMPLER_GP, volleyv1.Sampler_SAMPLER_TPE,
	}
)

var sweepFields = []field[*volleyv1.Sweep]{
	{
		key: "sampler", typ: "grid | zip | random | sobol | lhs | gp | tpe | list | file", def: "grid",
		doc:     "grid: every combination, the last parameter changing fastest. zip: the first values together, then the second, and so on. random, sobol, lhs (Latin hypercube): `points` samples. gp (Gaussian process), tpe (tree-structured Parzen estimator): each of `points` is drawn from the results so far. list: the points that `points` gives; it is the default if that names a job. file: the rows of `file`.",
		example: "sampler: grid",
		read: func(d *decoder, n *node, path string, s *volleyv1.Sweep) {
			s.Sampler, _ = oneOf(d, n, path, false, samplerWords, samplerValues)
		},
	},
	{
		key: "params", typ: "mapping of name to values", doc: "The parameters, in order; their forms are below. A name may have dots: `model.depth`. With list and file, each given point runs with every combination of them.", example: "params: {lr: [0.1, 0.2]}",
		read: readParams,
	},
	{
		key: "points", typ: "integer, or mapping, or list of mappings", example: "points: 64",
		doc:  "For random, sobol, lhs, gp and tpe, the number of points. For list, the points themselves, or the best of a job: `{job: search, best: 3}`.",
		read: readPoints,
	},
	{
		key: "startWith", typ: "path, or mapping, or list of mappings", example: "startWith: [{lr: 0.01}]",
		doc:  "For random, sobol, lhs, gp and tpe: points that run first, and count towards `points`. They are a list, a table as for `file`, or the best of a job: `{job: search, best: 3}`. What one lacks is drawn.",
		read: readStartWith,
	},
	{
		key: "seed", typ: "integer", def: "0", doc: "Seed of random, sobol, lhs, gp and tpe, 0 to 2^64-1.", example: "seed: 7",
		read: func(d *decoder, n *node, path string, s *volleyv1.Sweep) {
			v, ok := n.uint64()
			if !ok {
				d.errorf(n, path, "", "%s must be an integer from 0 to 2^64-1, not %s", path, n.describe())
			}
			s.Seed = v
		},
	},
	{
		key: "startupPoints", typ: "integer", def: "10", doc: "For gp and tpe: how many points are drawn first, without regard to results.", example: "startupPoints: 20",
		read: func(d *decoder, n *node, path string, s *volleyv1.Sweep) {
			v, _ := d.integer(n, path, 1, sharding.MaxAdaptivePoints)
			s.StartupPoints = uint64(v)
		},
	},
	{
		key: "exclude", typ: "expression", doc: "Leaves out the points for which it is true.", example: "exclude: depth == 8 && lr > 0.05",
		read: func(d *decoder, n *node, path string, s *volleyv1.Sweep) { s.Exclude = d.expression(n, path) },
	},
	{
		key: "config", typ: "path, or list of paths", example: "config: config.yaml", read: readConfigPaths,
		doc: "A YAML, JSON or TOML file of at most 4 MiB. In each task's own copy, a parameter's value is set at the key that it is named after, such as `optimizer.lr` or `layers.0.size`. A parameter that is neither a key nor used in command, run or env is an error. Not with `workdir`.",
	},
	{
		key: "file", typ: "path", doc: "For file: a table (.csv, .tsv, .jsonl, .json, .parquet or .xlsx; text also with .gz or .zst), one point in each row, at most 1,000,000 rows and 256 columns. It is read at submit.", example: "file: points.csv",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) {
			if s, ok := d.text(n, path); ok && s == "" {
				d.errorf(n, path, "", "%s is empty", path)
			}
		},
	},
	{
		key: "format", typ: strings.Join(tableFormatWords, " | "), def: "auto", doc: "For file: its format. auto decides by the file name.", example: "format: csv",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) {
			oneOf(d, n, path, false, tableFormatWords, tableFormats)
		},
	},
	{
		key: "delimiter", typ: "character", def: "detected", doc: "For file: what separates the cells of a CSV file.", example: `delimiter: ";"`,
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) { d.text(n, path) },
	},
	{
		key: "encoding", typ: "name", def: "detected", doc: "For file: the encoding of its text, if that is not UTF-8.", example: "encoding: windows-1252",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) { d.text(n, path) },
	},
	{
		key: "header", typ: headerType, def: "true", doc: "For file: as in `map`.", example: "header: [lr, depth]",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) { checkHeader(d, n, path) },
	},
	{
		key: "skip", typ: "integer", def: "0", doc: "For file: as in `map`.", example: "skip: 2",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) { checkSkip(d, n, path) },
	},
	{
		key: "sheet", typ: "name", def: "the first", doc: "For file: the sheet of an Excel workbook.", example: "sheet: Runs",
		read: func(d *decoder, n *node, path string, _ *volleyv1.Sweep) { d.text(n, path) },
	},
}

var (
	tableFormatWords = []string{"auto", "lines", "csv", "tsv", "jsonl", "json", "parquet", "xlsx"}
	tableFormats     = []table.Format{table.Auto, table.Lines, table.CSV, table.TSV, table.JSONLines, table.JSON, table.Parquet, table.Workbook}
)

// tableOptions returns what a valid `sweep` says about its file. The spec has
// the rows only.
func tableOptions(sweep *node) table.Options {
	o := table.Options{Head: tableHead(sweep), Sheet: sheetName(sweep)}
	if n := sweep.get("format"); n != nil {
		o.Format = tableFormats[slices.Index(tableFormatWords, n.text)]
	}
	if n := sweep.get("delimiter"); n != nil {
		o.Delimiter = n.text
	}
	if n := sweep.get("encoding"); n != nil {
		o.Encoding = n.text
	}
	return o
}

func readSweep(d *decoder, n *node, path string, s jobSpec) {
	sw := &volleyv1.Sweep{}
	s.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sw}}
	if !readFields(d, n, path, sweepFields, sw) || d.unknownKeys > 0 {
		return
	}
	if sw.Sampler == volleyv1.Sampler_SAMPLER_UNSPECIFIED {
		if n.get("sampler") != nil {
			return
		}
		sw.Sampler = volleyv1.Sampler_SAMPLER_GRID
		if isBestOfJob(n.get("points")) {
			sw.Sampler = volleyv1.Sampler_SAMPLER_LIST
		}
	}
	word := samplerWords[sw.Sampler-volleyv1.Sampler_SAMPLER_GRID]
	refuse := func(key, hint string) {
		if e := n.entry(key); e != nil {
			d.errorf(e.key, keyPath(path, key), hint, "%s.%s cannot be used with `sampler: %s`", path, key, word)
		}
	}
	need := func(key, hint string) {
		if n.entry(key) == nil {
			d.errorf(n, path, hint, "%s has no %s, which `sampler: %s` needs", path, key, word)
		}
	}
	if sw.Sampler != volleyv1.Sampler_SAMPLER_FILE && n.get("file") == nil && !isPathOfPoints(n.get("startWith")) {
		for _, key := range []string{"format", "delimiter", "encoding", "header", "skip", "sheet"} {
			refuse(key, "it describes the table of `sampler: file`; a parameter belongs under `params`")
		}
	}
	if sharding.IsAdaptiveSampler(sw.Sampler) {
		sw.StartupPoints = cmp.Or(sw.StartupPoints, sampler.DefaultStartupPoints)
	} else {
		refuse("startupPoints", "remove it, or write `sampler: gp` or `tpe`")
	}
	points := n.get("points")
	givesPoints := points != nil && (points.kind == kindList || isBestOfJob(points))
	if !slices.Contains([]string{"random", "sobol", "lhs", "gp", "tpe"}, word) {
		refuse("startWith", "remove it, or choose a sampler that draws points: random, sobol, lhs, gp or tpe")
		refuseDistributions(d, n.get("params"), keyPath(path, "params"))
	}
	switch sw.Sampler {
	case volleyv1.Sampler_SAMPLER_GRID, volleyv1.Sampler_SAMPLER_ZIP:
		need("params", "add `params: {lr: [0.1, 0.01]}`")
		if givesPoints {
			refuse("points", "write `sampler: list` for an explicit list of points")
		} else {
			refuse("points", "remove it, or write `sampler: sobol`, `random` or `lhs`")
		}
		refuse("seed", "remove it")
		refuse("file", "write `sampler: file`")
	case volleyv1.Sampler_SAMPLER_RANDOM, volleyv1.Sampler_SAMPLER_SOBOL, volleyv1.Sampler_SAMPLER_LHS, volleyv1.Sampler_SAMPLER_GP, volleyv1.Sampler_SAMPLER_TPE:
		need("params", "add `params: {lr: {log: [1e-4, 1e-1]}}`")
		need("points", "add `points: 64`")
		refuse("file", "write `sampler: file`")
		if givesPoints {
			d.errorf(points, keyPath(path, "points"), "write `sampler: list` to run only these points, or `startWith` to begin with them", "%s.points must be an integer with `sampler: %s`, not %s", path, word, points.describe())
		}
	case volleyv1.Sampler_SAMPLER_LIST:
		need("points", "add `points: [{lr: 0.1}, {lr: 0.2}]`")
		refuse("seed", "remove it")
		refuse("file", "write `sampler: file`")
		if points != nil && !givesPoints {
			d.errorf(points, keyPath(path, "points"), "such as [{lr: 0.1}, {lr: 0.2}]", "%s.points must be a list of mappings with `sampler: list`, not %s", path, points.describe())
		}
	case volleyv1.Sampler_SAMPLER_FILE:
		need("file", "add `file: points.csv`")
		refuse("points", "remove it: every row is a point")
		refuse("seed", "remove it")
	default:
	}
}

// readPoints reads a number, a list or a job. readSweep checks afterwards which of
// them the sampler takes.
func readPoints(d *decoder, n *node, path string, s *volleyv1.Sweep) {
	if table.DetectFormat(n.text) != table.Auto || n.get("file") != nil {
		d.errorf(n, path, "write `sampler: file` and `file: points.csv`", "%s cannot name a table", path)
		return
	}
	if isBestOfJob(n) {
		readBestOfJob(d, n, path)
		return
	}
	if n.kind != kindList {
		v, ok := d.integer(n, path, 1, math.MaxInt64)
		if ok {
			s.Points = uint64(v)
		}
		return
	}
	if len(n.items) == 0 {
		d.errorf(n, path, "", "%s is empty: an empty sweep does nothing", path)
		return
	}
	s.Table = readListedPoints(d, n, path, false)
}

// readListedPoints reads a list of points into a table. Without keepNulls, null is an absent cell.
// It returns nil if there are too many cells.
func readListedPoints(d *decoder, n *node, path string, keepNulls bool) *volleyv1.Table {
	t := &tableBuilder{}
	for i, it := range n.items {
		at := indexPath(path, i)
		if it.kind != kindMap {
			d.errorf(it, at, "such as {lr: 0.1}", "%s must be a mapping of parameters to values, not %s", at, it.describe())
			continue
		}
		row := t.addRow()
		for _, e := range it.entries {
			if !checkParamName(d, e.key, keyPath(at, e.key.text)) {
				continue
			}
			if e.val.kind == kindNull && (!keepNulls || e.val.text == "") {
				continue // an absent cell
			}
			if v, ok := readParamValue(d, e.val, keyPath(at, e.key.text)); ok && !t.set(row, e.key.text, v) {
				d.errorf(e.key, at, "", "the points have more than %d parameters in total", sharding.MaxParams)
				return nil
			}
		}
	}
	if msg, bad := tooManyCells(len(t.rows), len(t.columns)); bad {
		d.errorf(n, path, "", "%s: %s", path, msg)
		return nil
	}
	points := t.table()
	if aliases := paramAliases(t.columns); aliases != nil {
		points.Headers = t.columns
		points.Columns = aliases
	}
	return points
}

func readParams(d *decoder, n *node, path string, s *volleyv1.Sweep) {
	if n.kind != kindMap {
		d.errorf(n, path, "such as {lr: [0.1, 0.2]}", "%s must be a mapping of parameters to values, not %s", path, n.describe())
		return
	}
	if len(n.entries) == 0 {
		d.errorf(n, path, "such as {lr: [0.1, 0.2]}", "%s is empty", path)
		return
	}
	var written []string
	for _, e := range n.entries {
		at := keyPath(path, e.key.text)
		if !checkParamName(d, e.key, at) {
			continue
		}
		p := &volleyv1.Param{Name: e.key.text}
		if e.val.kind == kindMap {
			readAxis(d, e.val, at, p)
		} else {
			readChoices(d, e.val, at, p)
		}
		s.Params, written = append(s.Params, p), append(written, p.Name)
	}
	for i, alias := range paramAliases(written) {
		if p := s.Params[i]; alias != p.Name {
			p.Name, p.WrittenName = alias, p.Name
		}
	}
}

// readChoices reads a list of values, or one value.
func readChoices(d *decoder, n *node, path string, p *volleyv1.Param) {
	warnOfLoneValue(&d.report, n, p.GetName())
	items := []*node{n}
	if n.kind == kindList {
		items = n.items
		if len(items) == 0 {
			d.errorf(n, path, "", "%s has no values: an empty list makes an empty sweep", path)
			return
		}
	}
	c := &volleyv1.Choices{}
	for i, it := range items {
		at := path
		if n.kind == kindList {
			at = indexPath(path, i)
		}
		if v, ok := readParamValue(d, it, at); ok {
			c.Values = append(c.Values, v)
		}
	}
	p.Axis = &volleyv1.Param_Choices{Choices: c}
}
