// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/sharding"
)

// slurmIndex is the variable in which scripts for Slurm expect their index.
const slurmIndex = "SLURM_ARRAY_TASK_ID"

// listArraySettings takes a number of tasks, or indexes as Slurm spells them: 1-9:2,20%4.
func listArraySettings(text string, c *command) (settings []jobfile.Setting, _ error) {
	if text == "" {
		return nil, nil
	}
	addSetting := func(key, value string) {
		settings = append(settings, jobfile.Setting{Typed: "--array " + text, Key: key, Value: value})
	}
	indexes, atOnce, isBounded := strings.Cut(text, "%")
	if _, _, err := sharding.ParseIndexes(indexes); err != nil && !decimalRE.MatchString(indexes) {
		return nil, fmt.Errorf("--array %s: %w: want a number of tasks such as 100, or indexes such as 1-100, 1-9:2 or 1,3", text, err)
	}
	addSetting("array", encodeFlagValue(indexes))
	if len(c.words) > 0 && c.namesVariable(slurmIndex) {
		addSetting("env."+slurmIndex, strconv.Quote("{index}"))
	}
	if isBounded {
		addSetting("concurrency", encodeFlagValue(atOnce))
	}
	return settings, nil
}
