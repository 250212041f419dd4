// SPDX-License-Identifier: Apache-2.0

package health

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/render"
)

func findBlockedQueues(f *Facts) map[string]string {
	texts := map[string]string{}
	for queue, job := range f.BlockedQueues {
		texts[queue] = fmt.Sprintf("job %d would not start even if all other work ended", job)
	}
	return texts
}

func findExhaustedLimits(f *Facts) map[string]string {
	texts := map[string]string{}
	for _, info := range f.Limits {
		limit := info.GetLimit()
		if spent := render.SpentBudgets(info, f.Now); len(spent) > 0 {
			texts[limit.GetName()] = "its budget of " + spent[len(spent)-1]
		} else if limit.GetNonReplenishable() && render.FreeSlots(info) == 0 {
			texts[limit.GetName()] = "its stock is used up"
		}
	}
	return texts
}

func findPausedPools(f *Facts) map[string]string {
	return describeAlike(f.PausedPools, "it starts no machines, because its launches have failed")
}

func findFailingReceivers(f *Facts) map[string]string {
	return describeAlike(f.FailingReceivers, "its messages cannot be delivered")
}

func describeAlike(subjects []string, text string) map[string]string {
	texts := map[string]string{}
	for _, subject := range subjects {
		texts[subject] = text
	}
	return texts
}
