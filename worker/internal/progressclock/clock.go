// SPDX-License-Identifier: Apache-2.0

package progressclock

import "time"

const (
	// reportAfter is the silence from which the coordinator is told.
	reportAfter = 10 * time.Second
	// maxFileLookPause is the longest time between two looks at the files of a silent task.
	maxFileLookPause = time.Minute
)

// Signs changes when a task makes progress. It is zero until the first.
type Signs struct {
	// Output, Reports and Records are stamps of its log, its lines on the socket, and its finished records.
	Output, Reports, Records int64
	// Waits says that it waits for Volley, as for a permit or a commit. That is no silence.
	Waits bool
}

// clock is that of one process.
type clock struct {
	timeout              time.Duration // 0: none
	silent, longestPause time.Duration
	signs                Signs
	signCount            uint64

	files         fileStamp
	sinceFileLook time.Duration
	// lookedStage and reportedStage are the results of currentStage at the last look at files and the last report.
	lookedStage, reportedStage int
	isLooking, hasLooked       bool
}

func (c *clock) advanceBy(elapsed time.Duration, signs Signs) {
	c.silent += elapsed
	c.sinceFileLook += elapsed
	if signs != c.signs || signs.Waits {
		c.signs = signs
		c.noteProgress(0)
	}
}

func (c *clock) noteProgress(ago time.Duration) {
	if ago >= c.silent && ago > 0 {
		return
	}
	if c.signCount > 0 { // a slow start says nothing about the pace
		c.longestPause = max(c.longestPause, c.silent-ago)
	}
	c.signCount++
	c.silent = ago
}

// noteFiles takes the result of a look. A file server's clock may be wrong, so a change counts as no older than the
// look before.
func (c *clock) noteFiles(files fileStamp, now time.Time) {
	if files != c.files {
		ago := max(now.Sub(time.Unix(0, files.newest)), 0)
		if c.hasLooked {
			ago = min(ago, c.sinceFileLook)
		}
		c.noteProgress(ago)
	}
	c.files = files
	c.sinceFileLook = 0
	c.hasLooked = true
	c.isLooking = false
	c.lookedStage = c.currentStage()
}

// currentStage counts the thresholds that the silence has passed, at each of which the coordinator may act.
func (c *clock) currentStage() (stage int) {
	for _, threshold := range [...]time.Duration{reportAfter, c.timeout / 2, c.timeout, 2 * c.timeout} {
		if threshold > 0 && c.silent >= threshold {
			stage++
		}
	}
	return stage
}

// isFileLookDue is true before each threshold is reported, and ever more rarely between them.
func (c *clock) isFileLookDue() bool {
	if c.isLooking || c.currentStage() == 0 {
		return false
	}
	return c.currentStage() != c.lookedStage || c.sinceFileLook >= min(c.silent/3, maxFileLookPause)
}
