// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func stateName(st volleyv1.JobState) string { return strings.TrimPrefix(st.String(), "JOB_STATE_") }

func verb(n uint64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

func plural(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// formatNeeds says what a task of the job needs.
func formatNeeds(j *state.Job) string {
	text := formatShape(j.Shape, false)
	if j.Shape.GPU > 1 {
		text += " on one node"
	}
	switch {
	case j.MeasuringGPUUse() && j.Packing().Unmeasured > 0:
		text += fmt.Sprintf(" to itself (%s too short for a measurement of how many fit on one GPU: set the share, such as `gpu: 0.25`)",
			tasksWere(j.Packing().Unmeasured))
	case j.MeasuringGPUUse():
		text += " to itself, until what three tasks need has been measured"
	case j.Packing() != nil && j.Shape.Share < state.WholeDevice:
		text += ", as its first tasks did"
	}
	if j.Shape.Exclusive {
		text += ", and the node to itself"
	}
	return text
}

func tasksWere(n uint64) string {
	if n == 1 {
		return "1 task was"
	}
	return plural(n, "task") + " were"
}

func formatCapacity(s state.Shape) string { return formatShape(s, true) }

// formatShape formats a shape for people. With all set it includes memory even if that is
// zero.
func formatShape(s state.Shape, all bool) string {
	parts := []string{formatCPUs(s.CPUMilli)}
	if s.Memory > 0 || all {
		parts = append(parts, Bytes(s.Memory))
	}
	if s.GPU > 0 {
		parts = append(parts, formatDevices(s))
	}
	if last := len(parts) - 1; last > 1 {
		parts = []string{strings.Join(parts[:last], ", "), parts[last]}
	}
	return strings.Join(parts, " and ")
}

func formatCPUs(milli int64) string {
	text := strings.TrimRight(strings.TrimRight(fmt.Sprintf("%.3f", float64(milli)/1000), "0"), ".")
	if text == "1" {
		return "1 CPU"
	}
	return text + " CPUs"
}

// Bytes writes a size with a binary unit: "512 MiB", "1.5 GiB".
func Bytes(n int64) string {
	const unit = 1024
	v, u := float64(n), 0
	for v >= unit && u < 4 {
		v, u = v/unit, u+1
	}
	text := strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0")
	return text + " " + []string{"B", "KiB", "MiB", "GiB", "TiB"}[u]
}

// formatDevices formats the GPUs of a shape: "1 GPU", "4 × H200 with 80 GiB each", "0.25 of a GPU".
func formatDevices(s state.Shape) string {
	kind := "GPU"
	switch {
	case s.Profile != "":
		kind = "MIG " + s.Profile
	case s.Model != "":
		kind = strings.ToUpper(s.Model)
	}
	var text string
	switch {
	case s.Share > 0 && s.Share < state.WholeDevice:
		text = strings.TrimRight(fmt.Sprintf("%.3f", float64(s.Share)/state.WholeDevice), "0") + " of "
		if s.GPU == 1 {
			text += "a " + kind
		} else {
			text += fmt.Sprintf("%d × %s each", s.GPU, kind)
		}
	case kind == "GPU" && s.GPU == 1:
		text = "1 GPU"
	case kind == "GPU":
		text = fmt.Sprintf("%d GPUs", s.GPU)
	default:
		text = fmt.Sprintf("%d × %s", s.GPU, kind)
	}
	if s.DeviceMemory > 0 {
		text += " with " + Bytes(s.DeviceMemory)
		if s.GPU > 1 {
			text += " each"
		}
	}
	return text
}

// formatUntil formats a future time (Unix milliseconds) as " until about …", or as "" if it
// is less than a minute away.
func formatUntil(s *state.State, at int64) string {
	t, left := time.UnixMilli(at).UTC(), (time.Duration(at-s.Now()) * time.Millisecond).Round(time.Minute)
	switch {
	case left < time.Minute:
		return ""
	case left < time.Hour:
		return fmt.Sprintf(" until about %s UTC (%dm)", t.Format("15:04"), int(left/time.Minute))
	case left < 24*time.Hour:
		return fmt.Sprintf(" until about %s UTC (%dh%02dm)", t.Format("15:04"), int(left/time.Hour), int(left%time.Hour/time.Minute))
	default:
		return " until about " + t.Format("2006-01-02 15:04") + " UTC"
	}
}

func formatClock(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04 UTC") }

// formatDuration writes milliseconds for people.
func formatDuration(ms int64) string {
	switch d := time.Duration(ms) * time.Millisecond; {
	case d < time.Minute:
		return d.Truncate(time.Second).String()
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d/time.Minute))
	default:
		return fmt.Sprintf("%dh%02dm", int(d/time.Hour), int(d%time.Hour/time.Minute))
	}
}

// formatTimeLeft says how long the worker stays, and how long the job needs it: "node w1 has 12m
// left, a task takes 30m".
func formatTimeLeft(w *state.Worker, j *state.Job, now int64) string {
	return fmt.Sprintf("node %s has %s left, a task takes %s", w.Name(), formatDuration(max(w.EndsAt()-now, 0)), formatDuration(j.TimeNeededOn(w)))
}

// joinNames lists names, at most eight.
func joinNames(names []string) string {
	const most = 8
	if n := len(names) - most; n > 0 {
		names = append(names[:most:most], fmt.Sprintf("%d more", n))
	}
	return strings.Join(names, ", ")
}
