// SPDX-License-Identifier: Apache-2.0

package render

import (
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// LimitState is PAUSED by an operator, HELD BACK by the server, USED UP, NEARLY USED, or OPEN.
func LimitState(l *volleyv1.LimitInfo) string {
	switch {
	case l.GetLimit().GetPaused():
		return "PAUSED"
	case l.GetHoldMs() > 0:
		return "HELD BACK"
	}
	for i := range l.GetLimit().GetRates() {
		if UsedUp(l, i) {
			return "USED UP"
		}
	}
	for i := range l.GetLimit().GetRates() {
		if NearlyUsed(l, i) {
			return "NEARLY USED"
		}
	}
	return "OPEN"
}

// LimitModes lists the modes that are switched on.
func LimitModes(l *volleyv1.Limit) (words []string) {
	for _, m := range []struct {
		on   bool
		name string
	}{{l.GetShadow(), "shadow"}, {l.GetAdaptive(), "adaptive"}, {l.GetKeyed(), "per key"}, {l.GetCredit(), "credit"}, {l.GetPausePerCredential(), "pause per credential"}} {
		if m.on {
			words = append(words, m.name)
		}
	}
	if l.GetKeepAnswers() != nil {
		words = append(words, "keeps answers")
	}
	return words
}

// NearlyUsed reports whether little is left of a rate with a long window. Short windows refill
// before anyone could react.
func NearlyUsed(l *volleyv1.LimitInfo, rate int) bool {
	const near = 0.8
	r := l.GetLimit().GetRates()[rate]
	share, ok := UsedFraction(l, rate)
	return ok && share >= near && LongWindow(r)
}

// UsedFraction is the used part of a rate. ok is false if it is unknown or the limit is per key.
func UsedFraction(l *volleyv1.LimitInfo, rate int) (share float64, ok bool) {
	rates := l.GetLimit().GetRates()
	if len(l.GetUsed()) != len(rates) || l.GetLimit().GetKeyed() { // the rates have just changed, or are counted per key
		return 0, false
	}
	return float64(l.GetUsed()[rate]) / float64(max(rates[rate].GetAmount(), 1)), true
}

// ScheduleState is PAUSED, FAILING, ENDED or ACTIVE.
func ScheduleState(s *volleyv1.ScheduleStatus) string {
	switch {
	case s.GetSchedule().GetPaused():
		return "PAUSED"
	case s.GetTimetableError() != "", LastScheduleRun(s).GetOutcome() == volleyv1.RunOutcome_RUN_OUTCOME_REFUSED:
		return "FAILING"
	case s.GetNextTime() == 0:
		return "ENDED"
	}
	return "ACTIVE"
}

// LastScheduleRun returns the newest run of a schedule, or nil.
func LastScheduleRun(s *volleyv1.ScheduleStatus) *volleyv1.ScheduleRun {
	if len(s.GetHistory()) == 0 {
		return nil
	}
	return s.History[len(s.History)-1]
}

// FullScheduleName is USER/NAME, which means the same schedule to every caller.
func FullScheduleName(s *volleyv1.ScheduleStatus) string {
	return s.GetUser() + "/" + s.GetSchedule().GetName()
}

// DeviceIdle is the shortest idle time among the tasks that hold the GPU.
func DeviceIdle(d *volleyv1.DeviceInfo) string {
	least := int64(0)
	for i, t := range d.GetTasks() {
		if t.GetIdleMs() == 0 {
			return ""
		}
		if i == 0 || t.GetIdleMs() < least {
			least = t.GetIdleMs()
		}
	}
	if least == 0 {
		return ""
	}
	return Duration((time.Duration(least) * time.Millisecond).Truncate(time.Second))
}

// ChannelText describes a channel of notifications.
type ChannelText struct{ Kind, Destination string }

// DescribeChannel says where a channel leads. It is empty for nil.
func DescribeChannel(c *volleyv1.Channel) ChannelText {
	switch {
	case c.GetWebhook() != nil:
		return ChannelText{"webhook", c.GetWebhook().GetUrl()}
	case c.GetSlack() != nil:
		return ChannelText{"slack", c.GetSlack().GetUrlFile()}
	case c.GetTeams() != nil:
		return ChannelText{"teams", c.GetTeams().GetUrlFile()}
	case c.GetDiscord() != nil:
		return ChannelText{"discord", c.GetDiscord().GetUrlFile()}
	case c.GetMail() != nil:
		return ChannelText{"mail", strings.Join(c.GetMail().GetTo(), ", ")}
	case c.GetSns() != nil:
		return ChannelText{"sns", c.GetSns().GetTopicArn()}
	case c.GetCommand() != nil:
		return ChannelText{"command", c.GetCommand().GetRun()}
	}
	return ChannelText{}
}
