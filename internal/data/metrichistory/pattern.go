// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/syntaxerror"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	stepGroup = "step"
	// maxPattern and maxLine are in bytes. Longer lines are skipped.
	maxPattern = 1024
	maxLine    = 64 << 10
)

// leadingNumber accepts "0.25]", "tensor(0.25)" and "0.25,acc=1", but not "0,25", "1/3" or "1.5k", which would be misread.
var leadingNumber = lazyregexp.New(`(?i)^[\s'"]*(?:[a-z][\w.]*\()?([-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|nan|inf(?:inity)?))(?:$|\s|\W$|\W\D)`)

// Pattern is a compiled volleyv1.Metric.pattern.
type Pattern struct {
	re *regexp.Regexp
	// notFinite is re with groups that match NaN and infinity too. It only fills the groups that re leaves empty.
	notFinite *regexp.Regexp
	// required is a text that every match has. It may be empty.
	required string
	// names has the metric of each group, or stepGroup; empty: the group is not read.
	names []string
}

// CheckPattern says why the metric.pattern or metric.printed of a job cannot work.
func CheckPattern(spec *volleyv1.JobSpec) error {
	if ReadsByName(spec.GetMetric()) && spec.GetSpace().GetMap() != nil {
		return errors.New("metric.printed cannot tell which record of a map a line is about: report rows instead")
	}
	if spec.GetMetric().GetPattern() == "" {
		return nil
	}
	if spec.GetSpace().GetMap() != nil {
		return errors.New("metric.pattern cannot tell which record of a map a line is about: report rows instead")
	}
	if _, err := CompilePattern(spec.GetMetric()); err != nil {
		return fmt.Errorf("metric.pattern: %w", syntaxerror.ExplainRegexp(err))
	}
	return nil
}

// CompilePattern returns an error that can follow "metric.pattern: ".
func CompilePattern(m *volleyv1.Metric) (*Pattern, error) {
	if len(m.GetPattern()) > maxPattern {
		return nil, fmt.Errorf("it has more than %d bytes", maxPattern)
	}
	re, err := regexp.Compile(m.GetPattern())
	if err != nil {
		return nil, err
	}
	p := &Pattern{names: slices.Clone(re.SubexpNames()[1:])}
	switch unnamed := slices.Index(p.names, ""); {
	case m.GetName() == stepGroup:
		return nil, errors.New(`"step" is the name of the step: give the metric another`)
	case len(p.names) > MaxMetrics:
		return nil, fmt.Errorf("it has more than %d groups", MaxMetrics)
	case slices.Contains(p.names, m.GetName()):
	case unnamed < 0:
		return nil, errors.New(`it needs a group for the value, as in 'loss=(\S+)'`)
	case slices.Contains(p.names[unnamed+1:], ""):
		return nil, errors.New(`it has several groups without a name: leave that of the value, and write the others as (?P<step>…), (?P<NAME>…) or (?:…)`)
	default:
		p.names[unnamed] = m.GetName()
	}
	p.re, p.notFinite = widenValueGroups(re, p.names, withExponent), widenValueGroups(re, p.names, orNotFinite)
	p.required = findRequiredText(re)
	return p, nil
}

// Finds reports whether the pattern has a group for that metric.
func (p *Pattern) Finds(name string) bool { return name != stepGroup && slices.Contains(p.names, name) }

// Scanner adds the values in one stream of a task's log to a History.
type Scanner struct {
	Pattern *Pattern
	History *History
	// Problem is the first reason why a value was lost.
	Problem error
	// NotNumber is a metric whose last match was other text. AfterNumber is set if numbers came before that: else it
	// may be "loss=mse" among the settings.
	NotNumber   string
	AfterNumber bool

	// hasFractions: a step was not whole, such as epoch 0.5, so values are numbered from there on.
	hasFractions bool

	hasNumber bool
	step      string // the last that was printed, which may be on a line of its own
	line      lineBuffer
	// drawn has the groups of the last match if no newline has come since: a progress bar repeats them.
	drawn []string
}

// Write takes the next part of the stream. It never fails.
func (s *Scanner) Write(b []byte) (int, error) {
	s.line.splitBlocks(b, s.scanBlock)
	return len(b), nil
}

// EndLine reads what follows the last end of a line. Call it when the stream has ended.
func (s *Scanner) EndLine() { s.line.splitBlocks([]byte{'\r'}, s.scanBlock) }

func (s *Scanner) scanBlock(block []byte) {
	lines := string(block)
	isAllFinite := !mayHaveNotFinite(lines)
	for start := 0; start < len(lines); {
		end := start + findLineEnd(block[start:])
		if line := lines[start:end]; strings.Contains(line, s.Pattern.required) {
			s.scanLine(line, !isAllFinite && mayHaveNotFinite(line))
		}
		if lines[end] == '\n' {
			s.drawn = nil
		}
		start = end + 1
	}
}

func (s *Scanner) scanLine(line string, searchesNotFinite bool) {
	matches := s.Pattern.re.FindAllStringSubmatch(line, -1)
	if searchesNotFinite {
		matches = append(matches, s.Pattern.notFinite.FindAllStringSubmatch(line, -1)...)
	}
	if matches == nil {
		return
	}
	groups := matches[0][1:]
	for _, later := range matches[1:] { // of other alternatives
		for i := range groups {
			groups[i] = cmp.Or(groups[i], later[i+1])
		}
	}
	if slices.Equal(groups, s.drawn) {
		return
	}
	s.drawn = groups
	if err := s.addGroups(groups); s.Problem == nil {
		s.Problem = err
	}
}

func (s *Scanner) addGroups(groups []string) (err error) {
	for i, name := range s.Pattern.names {
		if name == stepGroup {
			s.step = cmp.Or(groups[i], s.step)
		}
	}
	step := uint64(NoStep)
	printed, _ := parseNumber(s.step)
	s.hasFractions = s.hasFractions || printed > math.Trunc(printed)
	if s.step != "" && !s.hasFractions {
		if step, err = ToStep(printed); err != nil {
			return err
		}
	}
	for i, name := range s.Pattern.names {
		if name == "" || name == stepGroup || groups[i] == "" {
			continue
		}
		v, ok := parseNumber(groups[i])
		if !ok {
			s.NotNumber, s.AfterNumber = name, s.hasNumber
			continue
		}
		s.hasNumber = true
		if name == s.NotNumber {
			s.NotNumber, s.AfterNumber = "", false
		}
		if lost := s.History.Add(name, step, v); lost != nil {
			err = lost
		}
		if numbered := s.History.find(name); s.hasFractions && numbered != nil {
			numbered.Counted = true // also if it has begun at a whole step, such as epoch 0
		}
	}
	return err
}

// parseNumber returns NaN for all that is not a finite number, and false for what is no number at all.
func parseNumber(text string) (float64, bool) {
	if text == "" {
		return math.NaN(), false
	}
	if unsigned := signs.skipOne(text); unsigned != "" && skipDecimal(unsigned) == "" { // the usual case
		return toFinite(text), true
	}
	match := leadingNumber.FindStringSubmatch(text)
	if match == nil {
		return math.NaN(), false
	}
	return toFinite(match[1]), true
}

// toFinite returns NaN for a number that is not finite.
func toFinite(number string) float64 {
	v, err := strconv.ParseFloat(number, 64)
	if err != nil || math.IsInf(v, 0) { // "-nan", or too large
		return math.NaN()
	}
	return v
}
