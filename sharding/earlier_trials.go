// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// SweepAsWritten returns the sweep that the user wrote, without what Volley has made of it. sw may be nil.
func SweepAsWritten(sw *volleyv1.Sweep) *volleyv1.Sweep { return cmp.Or(sw.GetAsWritten(), sw) }

// SpaceAsWritten is SweepAsWritten for the space of any job.
func SpaceAsWritten(space *volleyv1.Space) *volleyv1.Space {
	if written := space.GetSweep().GetAsWritten(); written != nil {
		return &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: written}}
	}
	return space
}

// IsSearch reports whether a sweep draws its points from ranges, so that any other point in those would do as well.
func IsSearch(sw *volleyv1.Sweep) bool { return isSampled(SweepAsWritten(sw).GetSampler()) }

// FindTrial returns the first repetition of a point that is given as for ParsePoint. ok is false unless the search could
// have drawn it. isRepetition says that the search also has the values of its repeat parameters.
func (s SearchSpace) FindTrial(text string) (trial Point, isRepetition, ok bool) {
	point, err := s.ParsePoint(text)
	if err != nil {
		return Point{}, false, false
	}
	repeats := s.FormatRepeats(point)
	trial, _ = s.ParsePoint(repeats[0]) // it has just been written
	_, ok = s.Locate(trial)
	return trial, ok && slices.Contains(repeats, string(point.AppendWritten(nil))), ok
}

// BeginWith returns a sweep with the start points of a search, then the given trials, and then points that the search
// draws, none of them twice. The search must not be adaptive, and the trials are of the SearchSpace of SweepAsWritten.
func BeginWith(search *volleyv1.Sweep, trials []Point) (*volleyv1.Sweep, error) {
	written := SweepAsWritten(search)
	starts := &volleyv1.Table{}
	for _, p := range written.GetParams() {
		if p.GetRepeat() == 0 {
			starts.Columns = append(starts.Columns, p.GetName())
		}
	}
	given := written.GetStartPoints()
	for row := range slices.Chunk(given.GetCells(), max(1, len(given.GetColumns()))) {
		for _, name := range starts.GetColumns() {
			cell := &volleyv1.Value{}
			if column := slices.Index(given.GetColumns(), name); column >= 0 {
				cell = row[column]
			}
			starts.Cells = append(starts.Cells, cell)
		}
	}
	for _, trial := range trials {
		for _, name := range starts.GetColumns() {
			v, _ := trial.Get(name)
			starts.Cells = append(starts.Cells, v.Proto())
		}
	}
	sweep := proto.CloneOf(written)
	sweep.StartPoints = starts
	sweep.Wandb = search.GetWandb() // the loader adds these two after it has made a list
	sweep.ConfigFiles = search.GetConfigFiles()
	space, err := NewSpace(sweep)
	if err != nil {
		return nil, err
	}
	if rows, _ := Distinct(sweep, space); rows != nil {
		sweep = ListOf(sweep, rows)
	}
	sweep.AsWritten = written
	return sweep, nil
}
