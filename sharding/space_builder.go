// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// spaceBuilder holds the state that NewSpace needs only while it validates a
// sweep and builds its Space.
type spaceBuilder struct {
	names       []string
	headers     []string // nil, or the names as written; see volleyv1.Table
	axes        []axis
	whens       []*expression // by parameter, nil without a condition
	whenSources []string
	order       []int // topological
	exclude     string
	excludes    []*expression // alternatives
	budget      int           // remaining evaluations of expression nodes
}

func isSampled(s volleyv1.Sampler) bool {
	isBlind := s == volleyv1.Sampler_SAMPLER_RANDOM || s == volleyv1.Sampler_SAMPLER_SOBOL || s == volleyv1.Sampler_SAMPLER_LHS
	return isBlind || IsAdaptiveSampler(s)
}

func isTable(s volleyv1.Sampler) bool {
	return s == volleyv1.Sampler_SAMPLER_LIST || s == volleyv1.Sampler_SAMPLER_FILE
}

// NewSpace validates a sweep and prepares its points; an error is an *Error.
// It may enumerate up to MaxCombinations combinations, which takes up to a
// few seconds; without `when` and `exclude` it takes microseconds. The Space
// keeps no reference to sw.
func NewSpace(sw *volleyv1.Sweep) (*Space, error) {
	return newSpace(sw, maxWork)
}

func newSpace(sw *volleyv1.Sweep, budget int) (*Space, error) {
	if sw == nil {
		return nil, errAt("sweep", "", "there is no sweep")
	}
	if err := checkSampler(sw); err != nil {
		return nil, err
	}
	s := &Space{sampler: sw.GetSampler()}
	b := &spaceBuilder{exclude: sw.GetExclude(), budget: budget}
	if isTable(s.sampler) {
		if err := b.readTable(s, sw); err != nil {
			return nil, err
		}
	}
	if err := b.readParams(sw); err != nil {
		return nil, err
	}
	given, err := readStartPoints(sw.GetStartPoints(), b.names, b.axes)
	if err != nil {
		return nil, err
	}
	if err := b.readExpressions(sw.GetParams()); err != nil {
		return nil, err
	}
	s.names, s.axes, s.whens, s.conditional = newParamNameTable(b.names), b.axes, b.whens, b.conditionalParams()
	s.excludes = b.excludes
	if len(b.headers) > 0 {
		s.names = newRecordNameTable(b.headers, b.names)
	}
	switch {
	case s.sampler == volleyv1.Sampler_SAMPLER_GRID:
		err = b.buildGrid(s)
	case isSampled(s.sampler):
		err = b.buildSample(s, sw, given)
	default:
		err = b.buildRows(s)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func checkSampler(sw *volleyv1.Sweep) error {
	name := SamplerName(sw.GetSampler())
	switch s := sw.GetSampler(); {
	case name == "":
		return errAt("sweep.sampler", s.String(), "unknown sampler; use grid, zip, random, sobol, lhs, gp, tpe, list or file")
	case isSampled(s) && sw.GetPoints() == 0:
		return errAt("sweep.points", "", "%s needs points: how many to draw, at least 1", name)
	case !isSampled(s) && sw.GetPoints() != 0:
		return errAt("sweep.points", utoa(sw.GetPoints()), "%s takes no points: their number follows from the parameters", name)
	case !isSampled(s) && sw.GetStartPoints() != nil:
		return errAt("sweep.startWith", "", "%s draws no points, so it has none to start with", name)
	case !isTable(s) && sw.GetTable() != nil:
		return errAt("sweep", "", "%s takes params, not rows", name)
	case !isTable(s) && len(sw.GetParams()) == 0:
		return errAt("sweep.params", "", "there are no parameters; for plain indexes use array")
	case len(sw.GetParams()) > 0 && len(sw.GetParams())+len(sw.GetTable().GetColumns()) > MaxParams:
		return errAt("sweep.params", "", "%d parameters; at most %d", len(sw.GetParams())+len(sw.GetTable().GetColumns()), MaxParams)
	case IsAdaptiveSampler(s) != (sw.GetStartupPoints() > 0):
		return errAt("sweep.startupPoints", utoa(sw.GetStartupPoints()), "gp and tpe need at least 1, and other samplers take none")
	case s != volleyv1.Sampler_SAMPLER_RANDOM && sw.GetPoints() > MaxSequence:
		return errAt("sweep.points", utoa(sw.GetPoints()), "%s has at most 2^53 points", name)
	case sw.GetPoints() > MaxPoints:
		return errAt("sweep.points", utoa(sw.GetPoints()), "a sweep has at most 2^63-1 points")
	}
	return nil
}

// SamplerName returns the sampler's name in the job file, or "" if it is
// unknown.
func SamplerName(s volleyv1.Sampler) string {
	if _, ok := volleyv1.Sampler_name[int32(s)]; !ok || s == volleyv1.Sampler_SAMPLER_UNSPECIFIED {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(s.String(), "SAMPLER_"))
}

// readParams adds the parameters after the columns of the table, if there is one.
func (b *spaceBuilder) readParams(sw *volleyv1.Sweep) error {
	if len(sw.GetParams()) == 0 {
		return nil
	}
	rules := axisRules{
		sampled:    isSampled(sw.GetSampler()),
		duplicates: sw.GetSampler() == volleyv1.Sampler_SAMPLER_ZIP,
	}
	seen := make(nameSet, len(sw.GetParams()))
	for _, column := range b.names {
		seen.add(column)
	}
	written := WrittenColumns(sw.GetTable())
	for _, p := range sw.GetParams() {
		path := "sweep.params." + clipText(WrittenName(p))
		if err := checkName(path, p.GetName()); err != nil {
			return err
		}
		switch other, ok := seen.add(p.GetName()); {
		case !ok && other == p.GetName():
			return errAt(path, p.GetName(), "this parameter is defined twice")
		case !ok:
			return errAt(path, p.GetName(), "%s", sameVariable(p.GetName(), other))
		}
		a, err := newAxis(p, rules)
		if err != nil {
			return err
		}
		b.names = append(b.names, p.GetName())
		b.axes = append(b.axes, a)
		written = append(written, WrittenName(p))
	}
	if slices.Equal(written, b.names) {
		return nil
	}
	if aliases, err := ColumnAliases(written); err != nil || !slices.Equal(aliases, b.names) {
		return errAt("sweep.params", "", "the names of the parameters are not the aliases of their written names")
	}
	b.headers = written
	return nil
}

// WrittenName returns the name that a parameter has in its job file.
func WrittenName(p *volleyv1.Param) string { return cmp.Or(p.GetWrittenName(), p.GetName()) }

func (b *spaceBuilder) scope() scope {
	sc := scope{names: b.names, index: make(map[string]int, len(b.names)), kinds: make([]kindSet, len(b.names))}
	for i, name := range b.names {
		sc.index[name] = i
		sc.kinds[i] = b.axes[i].kinds
	}
	for i, name := range b.headers { // expressions have no built-ins: size is the column
		sc.index[name] = i
	}
	return sc
}

// readExpressions compiles the conditions and the exclusion.
func (b *spaceBuilder) readExpressions(params []*volleyv1.Param) error {
	sc := b.scope()
	b.whens = make([]*expression, len(b.names))
	b.whenSources = make([]string, len(b.names))
	for n, p := range params {
		if p.GetWhen() == "" {
			continue
		}
		i := len(b.names) - len(params) + n
		list, err := compileExpression("sweep.params."+WrittenName(p)+".when", p.GetWhen(), sc, false)
		if err != nil {
			return err
		}
		b.whens[i], b.whenSources[i] = list[0], p.GetWhen()
	}
	var err error
	if b.order, err = topologicalOrder(b.names, b.whens, b.whenSources); err != nil {
		return err
	}
	if b.exclude == "" {
		return nil
	}
	if b.excludes, err = compileExpression("sweep.exclude", b.exclude, sc, true); err != nil {
		return err
	}
	for _, e := range b.excludes {
		if len(e.vars) == 0 && e.isTrue(nil) {
			return errAt("sweep.exclude", b.exclude, "is always true: the sweep is empty")
		}
	}
	return nil
}

// conditionalParams are the parameters with a `when`, in topological order.
func (b *spaceBuilder) conditionalParams() []int {
	var list []int
	for _, p := range b.order {
		if b.whens[p] != nil {
			list = append(list, p)
		}
	}
	return list
}

// isExcluded reports whether the point is not part of the space.
func (b *spaceBuilder) isExcluded(values []Value) bool {
	for _, e := range b.excludes {
		if e.isTrue(values) {
			return true
		}
	}
	return false
}

// evaluationCost returns the number of nodes in all expressions.
func (b *spaceBuilder) evaluationCost() int {
	n := 0
	for _, e := range b.excludes {
		n += e.nodes
	}
	for _, w := range b.whens {
		if w != nil {
			n += w.nodes
		}
	}
	return n
}

func (b *spaceBuilder) buildGrid(s *Space) error {
	var err error
	if s.factors, err = b.gridFactors(); err != nil {
		return err
	}
	s.size = 1
	for _, u := range s.factors {
		hi, lo := bits.Mul64(s.size, u.n)
		if hi != 0 || lo > MaxPoints {
			return errAt("sweep.params", "", "the grid has more than 2^63-1 points: %s", b.formatSizes(slices.Sorted(slices.Values(b.order))))
		}
		s.size = lo
	}
	return nil
}

// formatSizes formats the given parameters as "lr (8) × depth (3)", the first
// eight at most.
func (b *spaceBuilder) formatSizes(params []int) string {
	var list []string
	for _, p := range params {
		if len(list) == 8 {
			list = append(list, "…")
			break
		}
		list = append(list, fmt.Sprintf("%s (%d)", b.names[p], b.axes[p].n))
	}
	return strings.Join(list, " × ")
}

// gridFactors splits the parameters into factors, ordered by their first member.
func (b *spaceBuilder) gridFactors() ([]gridFactor, error) {
	root := make([]int, len(b.axes))
	for p := range root {
		root[p] = p
	}
	var find func(p int) int
	find = func(p int) int {
		if root[p] != p {
			root[p] = find(root[p])
		}
		return root[p]
	}
	tie := func(p, q int) {
		p, q = find(p), find(q)
		root[max(p, q)] = min(p, q) // the first member stands for the group
	}
	tied := make([]bool, len(b.axes))
	for p, w := range b.whens {
		if w == nil {
			continue
		}
		tied[p] = true
		for _, q := range w.vars {
			tie(p, q)
		}
	}
	for _, e := range b.excludes {
		for _, q := range e.vars {
			tied[q] = true
			tie(e.vars[0], q)
		}
	}
	members := make([][]int, len(b.axes))
	for p := range b.axes {
		members[find(p)] = append(members[find(p)], p)
	}
	var list []gridFactor
	for p, group := range members {
		switch {
		case len(group) == 0:
		case len(group) == 1 && !tied[p]:
			list = append(list, gridFactor{n: b.axes[p].n, params: group})
		default:
			u, err := b.enumerate(group)
			if err != nil {
				return nil, err
			}
			list = append(list, u)
		}
	}
	return list, nil
}

func (b *spaceBuilder) enumerate(group []int) (gridFactor, error) {
	e := enumerator{
		spaceBuilder: b,
		factor:       gridFactor{params: group},
		env:          make([]Value, len(b.axes)),
		position:     make([]int, len(b.axes)),
		checks:       make([][]*expression, len(group)),
	}
	if err := e.checkSize(); err != nil {
		return gridFactor{}, err
	}
	level := make([]int, len(b.axes))
	for _, p := range b.order {
		if slices.Contains(group, p) {
			level[p] = len(e.order)
			e.order = append(e.order, p)
		}
	}
	for i, p := range group {
		e.position[p] = i
	}
	for _, x := range b.excludes {
		if len(x.vars) == 0 || !slices.Contains(group, x.vars[0]) {
			continue
		}
		last := 0
		for _, p := range x.vars {
			last = max(last, level[p])
		}
		e.checks[last] = append(e.checks[last], x)
	}
	e.assignBitFields()
	if err := e.walk(0); err != nil {
		return gridFactor{}, err
	}
	if e.listed == 0 {
		return gridFactor{}, errAt("sweep.exclude", b.exclude, "excludes every combination of %s: the sweep is empty", e.formatSizes(e.factor.params))
	}
	e.factor.n = uint64(e.listed)
	if w := e.factor.words; cap(w)-len(w) > len(w)/8 { // it lives as long as the job
		e.factor.words = slices.Clone(w)
	}
	if !slices.IsSorted(e.order) {
		e.sortCombinations()
	}
	return e.factor, nil
}

// readTable reads the rows of LIST and FILE.
func (b *spaceBuilder) readTable(s *Space, sw *volleyv1.Sweep) error {
	root := "sweep.points" // the key of a list's rows
	if s.sampler == volleyv1.Sampler_SAMPLER_FILE {
		root = "sweep.file"
	}
	columns, cells := sw.GetTable().GetColumns(), sw.GetTable().GetCells()
	switch {
	case len(columns) == 0:
		return errAt(root, "", "the table has no columns")
	case len(columns) > MaxParams:
		return errAt(root, "", "the table has %d columns; at most %d", len(columns), MaxParams)
	case len(cells)%len(columns) != 0:
		return errAt(root, "", "%d cells do not fill rows of %d columns", len(cells), len(columns))
	case len(cells) == 0:
		return errAt(root, "", "the table has no rows: the sweep is empty")
	}
	seen := make(nameSet, len(columns))
	for _, name := range columns {
		if err := checkName(root, name); err != nil {
			return err
		}
		switch other, ok := seen.add(name); {
		case !ok && other == name:
			return errAt(root, name, "two columns have this name")
		case !ok:
			return errAt(root, name, "%s", sameVariable(name, other))
		}
	}
	if b.headers = sw.GetTable().GetHeaders(); len(b.headers) > 0 {
		aliases, err := ColumnAliases(WrittenNames(sw))
		if err != nil || len(b.headers) != len(columns) || !slices.Equal(aliases[:len(columns)], columns) {
			return errAt(root, "", "the columns of the table are not the aliases of its headers")
		}
	}
	b.names = append(b.names, columns...)
	b.axes = make([]axis, len(columns))
	s.columns = len(columns)
	s.table = make([]Value, len(cells))
	for i, cell := range cells {
		v := ValueOf(cell)
		row, col := i/len(columns), i%len(columns)
		if v.Present() {
			if err := checkValue(fmt.Sprintf("%s[%d].%s", root, row, columns[col]), v); err != nil {
				return err
			}
		}
		s.table[i] = v
		b.axes[col].kinds |= kindSetOf(v)
	}
	for p := range b.axes {
		b.axes[p].n = uint64(len(cells) / len(columns))
	}
	return nil
}

// countRows returns the rows of ZIP, or those of a table times the grid of the parameters.
func (b *spaceBuilder) countRows(s *Space) (uint64, error) {
	n := b.axes[0].n
	for p := max(s.columns, 1); p < len(b.axes); p++ {
		switch high, low := bits.Mul64(n, b.axes[p].n); {
		case s.table == nil && b.axes[p].n != n:
			return 0, errAt("sweep.params."+b.names[p], "", "zip needs the same number of values for all parameters, but %s has %d values and %s has %d",
				b.names[0], n, b.names[p], b.axes[p].n)
		case s.table == nil:
		case high != 0 || low > MaxPoints:
			return 0, errAt("sweep.params", "", "the sweep has more than 2^63-1 points")
		default:
			n = low
		}
	}
	return n, nil
}

// isDuplicateRow reports whether row i of a table differs from an earlier one only in a crossed parameter that
// the point does not have.
func (b *spaceBuilder) isDuplicateRow(s *Space, i uint64, values []Value) bool {
	for p := len(b.axes) - 1; s.table != nil && p >= s.columns; p-- {
		if i%b.axes[p].n != 0 && !values[p].Present() {
			return true
		}
		i /= b.axes[p].n
	}
	return false
}

// buildRows finishes ZIP, LIST and FILE: one point per row, without the excluded
// ones.
func (b *spaceBuilder) buildRows(s *Space) error {
	n, err := b.countRows(s)
	if err != nil {
		return err
	}
	s.size = n
	mayRepeatRows := s.table != nil && len(s.conditional) > 0
	if len(b.excludes) == 0 && !mayRepeatRows {
		return nil
	}
	if n > MaxCombinations && len(b.excludes) == 0 {
		return errAt("sweep.params", "", "the points and params have %d combinations; `when` examines at most %d", n, MaxCombinations)
	}
	if n > MaxCombinations {
		return errAt("sweep.exclude", b.exclude, "there are %d rows; exclude examines at most %d", n, MaxCombinations)
	}
	values := make([]Value, len(b.axes))
	cost := b.evaluationCost() + 4*len(b.axes)
	for i := range n {
		if b.budget -= cost; b.budget < 0 {
			return errAt("sweep.exclude", b.exclude, "is too expensive to evaluate for %d rows; make it shorter", n)
		}
		s.writeRow(i, values)
		s.applyWhen(values)
		if !b.isExcluded(values) && !b.isDuplicateRow(s, i, values) {
			s.kept = append(s.kept, uint32(i))
		}
	}
	if len(s.kept) == 0 {
		return errAt("sweep.exclude", b.exclude, "excludes every row: the sweep is empty")
	}
	s.filtered, s.size = true, uint64(len(s.kept))
	return nil
}

// buildSample prepares RANDOM, SOBOL, LHS, GP and TPE. Candidate c is repetition
// c % reps of draw c / reps.
func (b *spaceBuilder) buildSample(s *Space, sw *volleyv1.Sweep, given [][]Value) error {
	s.draws, s.reps = sw.GetPoints(), 1
	for p, a := range b.axes {
		if a.shape != shapeRepeat {
			continue
		}
		hi, lo := bits.Mul64(s.reps, a.n)
		if hi != 0 || lo > MaxPoints {
			return errAt("sweep.params."+b.names[p]+".repeat", utoa(a.n), "the sweep has more than 2^63-1 points")
		}
		s.reps = lo
	}
	hi, lo := bits.Mul64(s.draws, s.reps)
	if hi != 0 || lo > MaxPoints {
		return errAt("sweep.points", utoa(s.draws), "%d points × %d repetitions are more than 2^63-1", s.draws, s.reps)
	}
	s.size = lo
	if err := checkAdaptive(s); err != nil {
		return err
	}
	b.seedStreams(s, sw.GetSeed())
	if err := addStartPoints(s, given, sw.GetSeed()); err != nil {
		return err
	}
	return b.filterCandidates(s)
}

func (b *spaceBuilder) seedStreams(s *Space, seed uint64) {
	s.streams = make([]randomStream, len(b.axes))
	dimension := 0
	for p, a := range b.axes {
		if a.shape == shapeRepeat {
			continue
		}
		st := &s.streams[p]
		switch s.sampler {
		case volleyv1.Sampler_SAMPLER_SOBOL:
			// MaxParams dimensions are in the table: see its test.
			st.sobol = &sobolTable()[dimension]
			st.shift = streamKey(seed, "sobol", b.names[p])
			dimension++
		case volleyv1.Sampler_SAMPLER_LHS:
			st.perm = newPermutation(s.draws, streamKey(seed, "lhs", b.names[p]))
			st.key = streamKey(seed, "lhs jitter", b.names[p])
		default:
			st.key = streamKey(seed, "random", b.names[p])
		}
	}
}

// filterCandidates lists the candidates that pass the expressions, if there are
// any.
func (b *spaceBuilder) filterCandidates(s *Space) error {
	needed := b.paramsNeededByFilter(s)
	if needed == nil {
		return nil
	}
	what, src := "sweep.exclude", b.exclude
	if src == "" {
		what = "sweep.points"
	}
	if s.size > MaxCombinations {
		return errAt(what, src, "the sweep has %d points; with exclude, or with when on a repeat, at most %d are allowed", s.size, MaxCombinations)
	}
	cost := b.evaluationCost() + 16*len(needed) + 4
	values := make([]Value, len(b.axes))
	accepted, examined := uint64(0), uint64(0)
	for draw := uint64(0); accepted < s.draws; draw++ {
		if s.sampler == volleyv1.Sampler_SAMPLER_LHS && draw == s.draws {
			break
		}
		some := false
		for rep := range s.reps {
			if examined++; examined > MaxCombinations {
				return b.tooFewError(what, src, accepted, draw)
			}
			if b.budget -= cost; b.budget < 0 {
				return b.tooFewError(what, src, accepted, draw)
			}
			for _, p := range needed {
				values[p] = s.drawnValue(p, draw)
			}
			s.writeRepetition(rep, values)
			if s.applyWhen(values); b.isDuplicateRepetition(s, rep, values) || b.isExcluded(values) {
				continue
			}
			some = true
			s.kept = append(s.kept, uint32(draw*s.reps+rep))
		}
		if some {
			accepted++
		}
	}
	if len(s.kept) == 0 {
		return errAt(what, src, "excludes every point: the sweep is empty")
	}
	s.filtered, s.size = true, uint64(len(s.kept))
	return nil
}

func (b *spaceBuilder) tooFewError(path, src string, accepted, draws uint64) error {
	return errAt(path, src, "only %d of the first %d draws pass: ask for fewer points, or exclude less", accepted, draws)
}

// paramsNeededByFilter are the sampled parameters on which the choice of points depends;
// nil when every candidate is a point.
func (b *spaceBuilder) paramsNeededByFilter(s *Space) []int {
	use := make([]bool, len(b.axes))
	any := len(b.excludes) > 0
	for _, e := range b.excludes {
		for _, p := range e.vars {
			use[p] = true
		}
	}
	for p, w := range b.whens {
		if w != nil && b.axes[p].shape == shapeRepeat {
			use[p], any = true, true
		}
	}
	if !any {
		return nil
	}
	for _, p := range slices.Backward(b.order) { // dependents before what they need
		if use[p] && b.whens[p] != nil {
			for _, q := range b.whens[p].vars {
				use[q] = true
			}
		}
	}
	list := []int{}
	for p := range b.axes {
		if use[p] && b.axes[p].shape != shapeRepeat {
			list = append(list, p)
		}
	}
	return list
}

// isDuplicateRepetition reports whether this repetition differs from an earlier one only
// in a counter that the point does not have.
func (b *spaceBuilder) isDuplicateRepetition(s *Space, rep uint64, values []Value) bool {
	for p := len(b.axes) - 1; p >= 0; p-- {
		if a := &b.axes[p]; a.shape == shapeRepeat {
			if rep%a.n != 0 && !values[p].Present() {
				return true
			}
			rep /= a.n
		}
	}
	return false
}
