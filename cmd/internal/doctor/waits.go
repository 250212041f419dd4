// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"iter"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxCheckedJobs bounds the jobs of each list that Waits reads.
const maxCheckedJobs = 10_000

// Waits reports for what the tasks of jobs wait, with one finding for each kind. A pause ends by itself.
// A store or a disk needs somebody, and fails the check.
func Waits(now time.Time, lists ...iter.Seq2[*volleyv1.Job, error]) (r Report) {
	var firsts []*volleyv1.Wait
	jobsByKind := map[volleyv1.WaitKind][]string{}
	for _, list := range lists {
		seen := 0
		for job, err := range list {
			seen++
			if err != nil || seen > maxCheckedJobs { // other checks tell why there is no answer
				break
			}
			for _, w := range job.GetWaits() {
				if w.GetKind() == volleyv1.WaitKind_WAIT_KIND_PREPARATION {
					continue
				}
				ids := jobsByKind[w.GetKind()]
				if len(ids) == 0 {
					firsts = append(firsts, w)
				}
				if len(ids) == 0 || ids[len(ids)-1] != job.GetId() {
					jobsByKind[w.GetKind()] = append(ids, job.GetId())
				}
			}
		}
	}
	for _, w := range firsts {
		ids := jobsByKind[w.GetKind()]
		text := render.Waits([]*volleyv1.Wait{w}, now)
		if len(ids) > 1 {
			text += "; other jobs with such a wait: " + abbreviateNames(ids[1:])
		}
		if w.GetKind() == volleyv1.WaitKind_WAIT_KIND_PAUSE {
			r.ok("waits", "job "+ids[0], "%s", text)
		} else {
			r.fail("waits", "job "+ids[0], render.WaitRemedy(w), "%s", text)
		}
	}
	return r
}
