// SPDX-License-Identifier: Apache-2.0

package keptspace

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/dirsize"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

const (
	fileName = "kept-space.json"
	// freePerKept: with less free space than this many times their own, the jobs have a quarter of what they could get.
	freePerKept = 3
	// outdatingShare: a measurement is outdated when the free space has changed by one part in so many.
	outdatingShare = 10
	maxLargestJobs = 3
)

// Coordinator is the part of client.Client that a check needs.
type Coordinator interface {
	SpaceUsage(ctx context.Context, maxJobs uint32) (*volleyv1.GetSpaceUsageResponse, error)
	List(ctx context.Context, req *volleyv1.ListJobsRequest) iter.Seq2[*volleyv1.Job, error]
	Describe(ctx context.Context, withSpec bool, ids ...string) ([]*volleyv1.JobDetail, error)
}

// Usage is a measurement of the ended jobs that neither age by time nor are pinned.
type Usage struct {
	// Bytes is what they take. It is 0 if the whole folder does not take much.
	Bytes     int64 `json:"bytes"`
	FreeBytes int64 `json:"freeBytes"`
	// LargestJobs has the ids of up to three, the largest first.
	LargestJobs []string `json:"largestJobs,omitempty"`
}

// IsMuch reports whether the user should hear of it.
func (u Usage) IsMuch() bool { return u.Bytes > u.FreeBytes/freePerKept }

// Warning returns nil unless the usage of the folder dir is much.
func (u Usage) Warning(dir string) *volleyv1.Finding {
	if !u.IsMuch() {
		return nil
	}
	text := fmt.Sprintf("jobs that do not age take %s in %s, and its disk has %s free", render.Bytes(u.Bytes), dir, render.Bytes(u.FreeBytes))
	return finding.KeptJobsFillDisk.New(dir, text, "jobs", strings.Join(u.LargestJobs, " "))
}

// Check returns the usage of the state directory dir, whose coordinator is c.
func Check(ctx context.Context, c Coordinator, dir string) (Usage, error) {
	free, err := diskspace.Stat(dir)
	if err != nil {
		return Usage{}, err
	}
	return checkWithFree(ctx, c, dir, free.Bytes)
}

func checkWithFree(ctx context.Context, c Coordinator, dir string, freeBytes int64) (Usage, error) {
	path := filepath.Join(dir, fileName)
	var last Usage
	data, _ := os.ReadFile(path) // a missing or damaged file is replaced
	if json.Unmarshal(data, &last) == nil && isCurrent(ctx, c, last, freeBytes) {
		return last, nil
	}
	usage, err := measureJobs(ctx, c, dir, freeBytes)
	if err != nil {
		return Usage{}, err
	}
	if data, err := json.Marshal(usage); err == nil {
		_ = os.WriteFile(path, data, 0o600) // on a full disk the answer matters most
	}
	return usage, nil
}

func isCurrent(ctx context.Context, c Coordinator, last Usage, freeBytes int64) bool {
	if change := freeBytes - last.FreeBytes; max(change, -change) > last.FreeBytes/outdatingShare {
		return false
	}
	if !last.IsMuch() {
		return true
	}
	jobs, err := c.Describe(ctx, false, last.LargestJobs...)
	jobs = slices.DeleteFunc(jobs, func(d *volleyv1.JobDetail) bool { return !isKept(d.GetJob()) })
	return err == nil && len(jobs) == len(last.LargestJobs)
}

func isKept(j *volleyv1.Job) bool {
	return client.Terminal(j.GetState()) && j.GetAgesAt() == 0 && !j.GetPinned()
}

func measureJobs(ctx context.Context, c Coordinator, dir string, freeBytes int64) (Usage, error) {
	usage := Usage{FreeBytes: freeBytes}
	folder := Usage{Bytes: dirsize.Bytes(ctx, dir), FreeBytes: freeBytes}
	if !folder.IsMuch() {
		return usage, ctx.Err()
	}
	kept := map[string]bool{}
	for j, err := range c.List(ctx, &volleyv1.ListJobsRequest{}) {
		if err != nil {
			return Usage{}, err
		}
		kept[j.GetId()] = isKept(j)
	}
	space, err := c.SpaceUsage(ctx, 0)
	if err != nil {
		return Usage{}, err
	}
	for _, j := range space.GetJobs() {
		if !kept[j.GetJobId()] {
			continue
		}
		usage.Bytes += j.GetTotalBytes()
		if len(usage.LargestJobs) < maxLargestJobs {
			usage.LargestJobs = append(usage.LargestJobs, j.GetJobId())
		}
	}
	usage.Bytes = min(usage.Bytes, folder.Bytes) // shared content counts for each job, and a store may be elsewhere
	return usage, nil
}
