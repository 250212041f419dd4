// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the days and times of schedules and flows.
var (
	DoubtfulHolidays = define(topicDependencies, &Kind{
		Name:     "doubtful-holidays",
		Severity: Warning,
		Meaning:  "A holiday file has rows, columns or events whose meaning Volley had to guess. Check the days that the warning names.",
	})
	WorkdayStaysClosed = define(topicDependencies, &Kind{
		Name:     "workday-stays-closed",
		Severity: Warning,
		Meaning:  "One calendar marks a day as a workday, and another as a holiday.",
		Remedy:   "to open them, list them in `workdays`",
	})
	CalendarIncomplete = define(topicDependencies, &Kind{
		Name:     "calendar-incomplete",
		Severity: Warning,
		Meaning:  "A calendar has no holidays for some of the days to come.",
		Remedy:   "add later ones and create the schedule again",
	})
	DaysLeftOut = define(topicDependencies, &Kind{
		Name:     "days-left-out",
		Severity: Warning,
		Meaning:  "In the year ahead, a schedule or a step does not run on some days that it names.",
		Remedy:   "change its `days` or `closed`",
	})
	StepTimePassed = define(topicDependencies, &Kind{
		Name:     "step-time-passed",
		Severity: Warning,
		Meaning:  "A step's `notBefore` or `late` is over when its flow starts.",
		Remedy:   `for a time of the next day, add 24 hours, as in "26:00"`,
	})
	TimeZoneUnknown = define(topicDependencies, &Kind{
		Name:     "time-zone-unknown",
		Severity: Warning,
		Meaning:  "The time zone of this machine is not known, so the days and times of a flow are in UTC. Set the variable TZ to name it.",
	})
	RecordsRunOnce = define(topicDependencies, &Kind{
		Name:     "records-run-once",
		Severity: Warning,
		Meaning:  "A scheduled map reads the day, but a record that an earlier day has done does not run again.",
		Remedy:   "under `map`, write `eachDay: true` to run all records each day, or `eachDay: false` to run only the new ones",
	})
)
