// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// indexRangeRE matches one item of Slurm's list of indexes. Its groups are first, last and step.
var indexRangeRE = lazyregexp.New(`^(\d+)(?:(?:-|\.\.)(\d+)(?:(?::|\.\.)(\d+))?)?$`)

// slurmIndex is the variable in which scripts for Slurm expect their index.
const slurmIndex = "SLURM_ARRAY_TASK_ID"

// listArraySettings takes a number of tasks, or indexes as Slurm spells them: 1-9:2,20%4. Indexes that do not count
// from 0 become a parameter, which replaces {index} in c.
func listArraySettings(text string, c *command) (settings []jobfile.Setting, _ error) {
	if text == "" {
		return nil, nil
	}
	addSetting := func(key, value string) {
		settings = append(settings, jobfile.Setting{Typed: "--array " + text, Key: key, Value: value})
	}
	indexes, atOnce, isBounded := strings.Cut(text, "%")
	ranges := parseIndexes(indexes)
	switch {
	case decimalRE.MatchString(indexes):
		addSetting("array", indexes)
	case ranges == nil:
		return nil, fmt.Errorf("--array %s: want a number of tasks such as 100, or rising indexes such as 1-100, 1-9:2 or 1,3", text)
	case len(ranges) == 1 && ranges[0].first == 0 && ranges[0].step == 1:
		addSetting("array", strconv.FormatInt(ranges[0].countValues(), 10))
	case c.words == nil, !slices.Contains(c.listPlaceholders(), "index") && !c.namesVariable(slurmIndex):
		return nil, fmt.Errorf("--array %s: only {index} in a command and $%s get these numbers, as in `-- ./simulate {index}` or `-- env TASK={index} bash job.sh`", text, slurmIndex)
	default:
		values, err := encodeIndexes(ranges)
		if err != nil {
			return nil, fmt.Errorf("--array %s: %w", text, err)
		}
		addSetting("sweep.params."+nameInJob("index"), values)
		if c.namesVariable(slurmIndex) {
			addSetting("env."+slurmIndex, strconv.Quote("{"+nameInJob("index")+"}"))
		}
		c.renamePlaceholders(map[string]string{"index": nameInJob("index")})
	}
	if isBounded {
		addSetting("concurrency", encodeFlagValue(atOnce))
	}
	return settings, nil
}

// parseIndexes returns nil for anything but a list of numbers and rising ranges.
func parseIndexes(text string) (ranges []integerRange) {
	for item := range strings.SplitSeq(text, ",") {
		m := indexRangeRE.FindStringSubmatch(item)
		if m == nil {
			return nil
		}
		if m[2] == "" {
			m[2] = m[1]
		}
		r, err := parseIntegerRange(m[1:])
		if err != nil {
			return nil
		}
		ranges = append(ranges, r)
	}
	return ranges
}

func encodeIndexes(ranges []integerRange) (string, error) {
	if r := ranges[0]; len(ranges) == 1 && r.digits == 0 {
		return fmt.Sprintf("{range: [%d, %d, %d]}", r.first, r.last+1, r.step), nil
	}
	var values []string
	for _, r := range ranges {
		if int64(len(values))+r.countValues() > maxListedValues {
			return "", fmt.Errorf("a list may have %d indexes; give one range", maxListedValues)
		}
		values = append(values, r.listValues()...)
	}
	return "[" + strings.Join(values, ", ") + "]", nil
}
