// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// StartRange says when the next task of a waiting job starts: "in about 40s, 9 times out of 10
// within 6m". It is empty unless both numbers are known, because either alone would mislead.
func StartRange(t *volleyv1.Turn) string {
	if t == nil || t.StartMedianMs == nil || t.StartP90Ms == nil {
		return ""
	}
	return fmt.Sprintf("in about %s, 9 times out of 10 within %s", roughDuration(t.GetStartMedianMs(), false), roughDuration(t.GetStartP90Ms(), true))
}

// roughDuration writes an estimate in milliseconds with no more figures than it deserves. A bound
// is rounded up.
func roughDuration(ms int64, up bool) string {
	const longest = 1000 * 24 * time.Hour
	d := time.Duration(min(max(ms, 1000), longest.Milliseconds())) * time.Millisecond
	step := 24 * time.Hour
	for _, s := range []struct{ below, step time.Duration }{
		{20 * time.Second, time.Second},
		{90 * time.Second, 5 * time.Second},
		{20 * time.Minute, time.Minute},
		{90 * time.Minute, 5 * time.Minute},
		{48 * time.Hour, time.Hour},
	} {
		if d < s.below {
			step = s.step
			break
		}
	}
	if up {
		d += step/2 - 1
	}
	switch d = d.Round(step); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}

// ShareRatio writes use as a multiple of an equal share, in about two figures: 0.05, 3.1, 12.
func ShareRatio(ratio float64) string {
	switch {
	case ratio < 0.005:
		return "0"
	case ratio < 0.095:
		return strconv.FormatFloat(ratio, 'f', 2, 64)
	case ratio < 9.95:
		return strconv.FormatFloat(ratio, 'f', 1, 64)
	}
	return strconv.FormatFloat(ratio, 'f', 0, 64)
}

// TurnUse says what a user or group has of the kind of resource that a job waits for:
// "3.1 times an equal share of the GPUs, 8 held now". It is empty for nil.
func TurnUse(of *volleyv1.ShareInfo, gpu bool) string {
	if of == nil {
		return ""
	}
	use, what := of.GetCpu(), "CPUs"
	if gpu {
		use, what = of.GetGpu(), "GPUs"
	}
	return fmt.Sprintf("%s times an equal share of the %s, %s held now", ShareRatio(use.GetRatio()), what, Number(float64(use.GetHeldMilli())/1000))
}

// PlaceInLine says who goes before the owner of a waiting job: "place 4, after ann, bob and cy".
func PlaceInLine(t *volleyv1.Turn) string {
	ahead := uint64(t.GetUsersAhead())
	if ahead == 0 {
		return "first"
	}
	text := "place " + Count(ahead+1)
	var names []string
	for _, name := range t.GetNextUsers() {
		if name != "" {
			names = append(names, Clean(name))
		}
	}
	if len(names) == 0 {
		return text
	}
	if named := uint64(len(names)); ahead > named {
		names = append(names, Plural(ahead-named, "other"))
	}
	if last := len(names) - 1; last > 0 {
		return text + ", after " + strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return text + ", after " + names[0]
}
