// SPDX-License-Identifier: Apache-2.0

package top

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Rows of the table of users: in the view, and in the output of Once. `volley share ls` has all.
const (
	maxUsersDrawn   = 5
	maxUsersPrinted = 10
)

// activeUsers returns the users with unfinished jobs, those who are next in line first. It returns
// nil if there is nobody to share with.
func activeUsers(shares []*volleyv1.ShareInfo) []*volleyv1.ShareInfo {
	var users []*volleyv1.ShareInfo
	for _, s := range shares {
		if wholeGroup := s.GetUser() == "" && s.GetGroup() != ""; !wholeGroup && s.GetJobs() > 0 {
			users = append(users, s)
		}
	}
	if len(users) < 2 {
		return nil
	}
	place := func(s *volleyv1.ShareInfo) uint32 {
		return min(cmp.Or(s.GetCpu().GetPosition(), math.MaxUint32), cmp.Or(s.GetGpu().GetPosition(), math.MaxUint32))
	}
	slices.SortStableFunc(users, func(a, b *volleyv1.ShareInfo) int {
		return cmp.Or(cmp.Compare(place(a), place(b)), cmp.Compare(b.GetRunningTasks(), a.GetRunningTasks()))
	})
	return users
}

// userTable has at most rows lines below its header; the last one counts the users who are left out.
func userTable(d *digest, rows int) *render.Table {
	t := &render.Table{Header: []string{"USER", "RUNNING", "WAITING", "CPU USE", "NEXT"}, Right: []bool{false, true, true, true, true, true, true}}
	gpus := d.totals.devices > 0 || slices.ContainsFunc(d.users, func(s *volleyv1.ShareInfo) bool {
		return s.GetGpu().GetHeldMilli() > 0 || s.GetGpu().GetWaitingTasks() > 0
	})
	if gpus {
		t.Header = append(t.Header, "GPU USE", "NEXT")
	}
	shown := d.users
	if len(shown) > rows {
		shown = shown[:rows-1]
	}
	for _, s := range shown {
		name := cmp.Or(s.GetUser(), "-")
		if s.GetGroup() != "" {
			name += " @" + s.GetGroup()
		}
		cells := []string{render.Truncate(render.Clean(name), 28), render.Count(s.GetRunningTasks()), render.Count(waitingTasks(s))}
		cells = append(cells, useCells(s.GetCpu())...)
		if gpus {
			cells = append(cells, useCells(s.GetGpu())...)
		}
		t.Add(cells...)
	}
	if rest := d.users[len(shown):]; len(rest) > 0 {
		var running, waiting uint64
		for _, s := range rest {
			running, waiting = running+s.GetRunningTasks(), waiting+waitingTasks(s)
		}
		t.Add(render.Plural(len(rest), "other"), render.Count(running), render.Count(waiting))
	}
	return t
}

func waitingTasks(s *volleyv1.ShareInfo) uint64 {
	return s.GetCpu().GetWaitingTasks() + s.GetGpu().GetWaitingTasks()
}

// useCells are the use against an equal share, and the place in line.
func useCells(u *volleyv1.ShareUse) []string {
	place := "-"
	if u.GetPosition() > 0 {
		place = strconv.FormatUint(uint64(u.GetPosition()), 10)
	}
	return []string{render.ShareRatio(u.GetRatio()) + "x", place}
}

// userLines returns the table of users as lines for the view; nil if there is none.
func userLines(d *digest) []string {
	if len(d.users) == 0 {
		return nil
	}
	var b strings.Builder
	_ = userTable(d, maxUsersDrawn).Write(&b) // a Builder does not fail
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}
