// SPDX-License-Identifier: Apache-2.0

package query

import (
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/sharding"
)

// Column is a column of a Table.
type Column struct {
	// key is unique: the name of a fixed column, or a path after paramPrefix, outputPrefix or export.ScoreStepPrefix.
	key string
	// isShadowed is set for a column of the score's step whose name means another column.
	isShadowed bool
	// hasPlainCells is false for a parameter whose values are all mappings.
	hasPlainCells bool
	// examples has one value of each kind.
	examples []sharding.Value
	// kindsSeen has the kinds of examples.
	kindsSeen []cellKind
}

type cellKind struct {
	kind   sharding.Kind
	quoted bool
}

// Name is what the program or the job file calls the column.
func (c *Column) Name() string {
	if c.isShadowed {
		return c.key
	}
	for _, prefix := range []string{paramPrefix, metricsPrefix, outputPrefix, export.ScoreStepPrefix} {
		if name, ok := strings.CutPrefix(c.key, prefix); ok {
			return name
		}
	}
	return c.key
}

func (c *Column) isOfScoreStep() bool { return strings.HasPrefix(c.key, export.ScoreStepPrefix) }

func (c *Column) noteKind(cell Cell) {
	c.hasPlainCells = c.hasPlainCells || !cell.isMapping()
	kind := cellKind{cell.toValue().Kind(), cell.isString()}
	if cell != "" && !slices.Contains(c.kindsSeen, kind) {
		c.kindsSeen = append(c.kindsSeen, kind)
		c.examples = append(c.examples, Cell(strings.Clone(string(cell))).toValue())
	}
}

func (c *Column) isParam() bool { return strings.HasPrefix(c.key, paramPrefix) }

// isMean reports whether a column of a table of groups has the means of a value.
func (c *Column) isMean() bool { return !c.isParam() && strings.HasSuffix(c.key, meanSuffix) }

// averagedName is the name of the value whose means the column has.
func (c *Column) averagedName() string { return strings.TrimSuffix(c.Name(), meanSuffix) }

// IsMeasurement reports whether the column has numbers or truth values that are no text.
func (c *Column) IsMeasurement() bool {
	return slices.ContainsFunc(c.kindsSeen, func(k cellKind) bool { return k.kind != sharding.KindString && !k.quoted })
}

// aliasOf is how a condition writes a name such as "val/loss".
func aliasOf(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return '_'
	}, name)
}
