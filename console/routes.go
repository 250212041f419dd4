// SPDX-License-Identifier: Apache-2.0

package console

import "slices"

// addRoutes registers every address below the console's secret path.
func (s *Server) addRoutes() {
	// Jobs.
	s.handlePage("jobs", readJobList)
	s.handlePage("jobs/{job}", s.readJob)
	s.handleAction("jobs/{job}/cancel", cancelJob)
	s.handleAction("jobs/{job}/terminate", terminateJob)
	s.handleAction("jobs/{job}/rerun", rerunJob)

	// Results and tasks.
	s.handlePage("jobs/{job}/sweep", readSweep)
	s.handlePage("jobs/{job}/rows", readRows)
	s.handlePage("jobs/{job}/gallery", readGallery)
	s.handleFile("jobs/{job}/results.csv", writeResultsCSV)
	s.handlePage("jobs/compare", readComparison)
	s.handleFile("comparison/{file}", writeComparison)
	s.handlePage("jobs/{job}/tasks/{task}", s.readTask)
	s.handleAction("jobs/{job}/tasks/{task}/rerun", rerunTask)
	s.handleFile("jobs/{job}/tasks/{task}/log/{stream}", writeLog)
	s.handleFile("jobs/{job}/outputs/{digest}", writeOutput)
	s.handleFile("jobs/{job}/records/{signature}", writeRecordImage)

	// The cluster.
	s.handlePage("", readOverview)
	s.handlePage("nodes", readNodes)
	s.handlePage("pools", readPools)
	s.handlePage("pools/{pool}", readPool)
	s.handleAction("pools/{pool}/resume", resumePool)
	s.handlePage("queues", readQueues)
	s.handlePage("users", readUsers)
	s.handlePage("usage", readUsagePage)
	s.handleFile("usage.csv", writeUsageCSV)
	s.handlePage("limits", readLimits)
	s.handlePage("flows", readFlows)
	s.handlePage("jobs/{job}/flow", s.readFlow)
	s.handleAction("jobs/{job}/flow/rerun", rerunFromStep)
	s.handleAction("jobs/{job}/flow/mark", markStep)
	s.handleAction("jobs/{job}/flow/event", sendFlowEvent)
	s.handlePage("schedules", readSchedules)
	s.handlePage("schedules/show", readSchedule)
	s.handleAction("schedules/pause", pauseSchedule)
	s.handleAction("schedules/resume", resumeSchedule)
	s.handleAction("schedules/run", runSchedule)
	s.handleAction("schedules/stop", dropQueuedRuns)
	s.handlePage("notifications", readNotifications)
	s.handleAction("notifications/test", sendTestNotification)
}

// A navSection is an entry of the navigation. Name is English, and Icon an SVG path of 16 by 16.
type navSection struct{ Path, Name, Icon string }

// navigation has the entries that are always Shown, and those under "More".
type navigation struct{ Shown, More []navSection }

// chooseNavigation puts away the sections that a folder seldom uses, unless one of them is the current one.
func chooseNavigation(isFolder bool, current string) navigation {
	all := sections()
	first := slices.IndexFunc(all, func(s navSection) bool { return s.Path == "pools" })
	if !isFolder || slices.ContainsFunc(all[first:], func(s navSection) bool { return s.Path == current }) {
		return navigation{Shown: all}
	}
	return navigation{all[:first], all[first:]}
}

func sections() []navSection {
	return []navSection{
		{"", "Overview", "M2 2h5v6H2zM2 11h5v3H2zM10 2h4v3h-4zM10 8h4v6h-4z"},
		{"jobs", "Jobs", "M2 4h1m3 0h8M2 8h1m3 0h8M2 12h1m3 0h8"},
		{"flows", "Flows", "M2 2h4v4H2zM10 10h4v4h-4zM4 6v4q0 2 2 2h4"},
		{"schedules", "Schedules", "M2 3.5h12V14H2zM2 7h12M5 2v2m6-2v2"},
		{"nodes", "Nodes and GPUs", "M4 4h8v8H4zM6 2v2m4-2v2M6 12v2m4-2v2M2 6h2m-2 4h2m8-4h2m-2 4h2"},
		{"pools", "Pools", "M4 13a3 3 0 0 1 0-6 4 4 0 0 1 8 0 3 3 0 0 1 0 6z"},
		{"queues", "Queues", "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3"},
		{"users", "Users", "M8 2a3 3 0 0 0 0 6 3 3 0 0 0 0-6M2 14c1-5 11-5 12 0"},
		{"usage", "Monthly usage", "M2 14h12M4 11V8m4 3V2m4 9V5"},
		{"limits", "Limits", "M3 13a6.3 6.3 0 1 1 10 0M8 10l3-3"},
		{"notifications", "Notifications", "M2 11h12l-2-2V6a4 4 0 0 0-8 0v3zM7 14h2"},
	}
}
