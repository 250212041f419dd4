// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	tilesPerPage = 48
	// maxLabels is how many of the most frequent labels can be chosen. The filter finds the others.
	maxLabels = 1000
)

// Guesses for the columns of a gallery.
var (
	labelName = lazyregexp.New(`(?i)label|class|categor|pred|tag|ラベル|分類`)
	scoreName = lazyregexp.New(`(?i)score|conf(?:idence|[^a-z]|$)|prob|スコア|確信度|信頼度`)
)

type galleryPage struct {
	*jobHeader
	// Columns are the headings to choose LabelColumn and ScoreColumn from. These are empty if there is none.
	Columns                  []string
	LabelColumn, ScoreColumn string
	// Labels are the most frequent of LabelCount.
	Labels     []labelCount
	LabelCount int
	// Positions are those of Tiles in the sorted table.
	Positions paged[int]
	Tiles     []galleryTile
	HasImages bool
	Problem   string
}

type labelCount struct {
	Label string
	Count int
}

type galleryTile struct {
	recordRow
	// Images are the first of ImageCount: the record's own, and the outputs.
	Images      []fileLink
	ImageCount  int
	Name, Label string
	Score       resultField
}

func readGallery(r *request) (*page, error) {
	header, err := readJobHeader(r, "gallery")
	if err != nil {
		return nil, err
	}
	if order := r.Query("order"); !slices.Contains([]string{"", "descending", "ascending", "index"}, order) {
		return nil, r.invalid("%q is not one of: %s.", order, "descending, ascending, index")
	}
	p := &galleryPage{jobHeader: header}
	p.Problem, err = splitQueryError(p.readTiles())
	isStatic := countResults(p.Job) > maxLiveQueriedRows || p.Spec.GetResults().GetWrittenByTasks()
	return &page{Template: "gallery.html", Title: p.Job.GetName(), Data: p, Static: isStatic}, err
}

func (p *galleryPage) readTiles() error {
	table, err := resultQuery{p.jobHeader, maxQueriedRows, partrows.OutputOnly}.loadTable(p.Job.GetMetric())
	if err != nil {
		return err
	}
	defer table.Close()
	label, score, err := p.chooseColumns(table)
	if err != nil {
		return queryError{err}
	}
	if score != nil && p.Query("order") != "index" {
		key := "-" + p.ScoreColumn
		if p.Query("order") == "ascending" {
			key = p.ScoreColumn
		}
		if err := table.Sort(key); err != nil {
			return err
		}
	}
	if err := p.selectByLabel(table, label); err != nil {
		return err
	}
	for _, position := range p.Positions.Rows {
		row, err := table.Row(position)
		if err != nil {
			return err
		}
		p.addTile(row, label, score)
	}
	return nil
}

// chooseColumns follows the address, or else guesses from the names and types of the reported values. A column may be nil.
func (p *galleryPage) chooseColumns(table *query.Table) (label, score *query.Column, err error) {
	reported := firstRows(table.ReportedColumns(), maxFields)
	findColumn := func(fits func(*query.Column) bool) *query.Column {
		if i := slices.IndexFunc(reported, fits); i >= 0 {
			return reported[i]
		}
		return nil
	}
	isScore := func(c *query.Column) bool { return scoreName.MatchString(c.Name()) }
	isLabel := func(c *query.Column) bool { return labelName.MatchString(c.Name()) && !isScore(c) }
	label = cmp.Or(findColumn(func(c *query.Column) bool { return isLabel(c) && !c.IsMeasurement() }), findColumn(isLabel),
		findColumn(func(c *query.Column) bool { return !c.IsMeasurement() && !isScore(c) }))
	score = cmp.Or(table.Metric(), findColumn(func(c *query.Column) bool { return isScore(c) && c.IsMeasurement() }), findColumn(isScore),
		findColumn(func(c *query.Column) bool { return c.IsMeasurement() && !isLabel(c) }))
	var labelErr, scoreErr error
	if name := p.Query("by"); name != "" {
		label, labelErr = table.Column(name)
	}
	if name := p.Query("sort"); name != "" {
		score, scoreErr = table.Column(name)
	}
	for _, c := range slices.Concat(reported, firstRows(table.Params(), maxFields)) {
		p.Columns = append(p.Columns, table.HeadingOf(c))
	}
	p.LabelColumn, p.ScoreColumn = table.HeadingOf(label), table.HeadingOf(score)
	return label, score, cmp.Or(labelErr, scoreErr)
}

// selectByLabel counts the labels, and finds the page of the rows that have the chosen one.
func (p *galleryPage) selectByLabel(table *query.Table, column *query.Column) error {
	chosen, counts := p.Query("label"), map[string]int{}
	var positions []int
	err := table.VisitRows(func(i int, row query.Row) {
		labels := splitLabels(row.Cell(column))
		for _, label := range labels {
			counts[label]++
		}
		if chosen == "" || slices.Contains(labels, chosen) {
			positions = append(positions, i)
		}
	})
	labels := firstRows(slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) }), maxLabels)
	if chosen != "" && !slices.Contains(labels, chosen) {
		labels = append(labels, chosen)
	}
	slices.SortFunc(labels, compareNames)
	for _, label := range labels {
		p.Labels = append(p.Labels, labelCount{label, counts[label]})
	}
	p.LabelCount, p.Positions = len(counts), cutPage(p.request, "page", positions, tilesPerPage)
	return err
}

// splitLabels returns the label in a cell, or each one of a list, spelt so that it survives a form.
func splitLabels(cell query.Cell) (labels []string) {
	items := []json.RawMessage{[]byte(cell)}
	if strings.HasPrefix(string(cell), "[") {
		_ = json.Unmarshal([]byte(cell), &items) // anything else is one label
	}
	for _, item := range firstRows(items, maxFields) {
		label := strings.TrimSpace(render.Clean(text.Clip(strings.TrimSpace(query.Cell(item).Text()), maxFieldBytes)))
		if label != "" && !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
	}
	return labels
}

func (p *galleryPage) addTile(row query.Row, label, score *query.Column) {
	tile := galleryTile{recordRow: newRecordRow(p.jobHeader, row.Child), Label: render.FirstNames(splitLabels(row.Cell(label)))}
	tile.Score.Text = text.Clip(row.Cell(score).Text(), maxFieldBytes)
	if v, isNumber := row.Cell(score).Number(); isNumber && strings.Contains(tile.Score.Text, ".") {
		tile.Score = newNumberField(p.ScoreColumn, v)
	}
	tile.Name = cmp.Or(findField(tile.Fields, "file").Text, text.Clip(render.Params(row.GetParams()), maxFieldBytes))
	if tile.Image != nil {
		tile.Images = []fileLink{*tile.Image}
	}
	outputs := slices.DeleteFunc(slices.Clone(row.GetFiles()), func(f *volleyv1.OutputFile) bool { return imageTypeOf(f.GetName()) == "" })
	tile.ImageCount = len(tile.Images) + len(outputs)
	tile.Images = append(tile.Images, linkOutputs(p.Job, firstRows(outputs, maxRecordFiles-len(tile.Images)))...)
	p.Tiles, p.HasImages = append(p.Tiles, tile), p.HasImages || tile.ImageCount > 0
}
