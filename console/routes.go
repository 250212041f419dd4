// SPDX-License-Identifier: Apache-2.0

package console

// addRoutes registers every address below the console's secret path.
func (s *Server) addRoutes() {
	// Jobs.

	// Results and tasks.

	// The cluster.
}

// sections returns the addresses of the navigation, and their English names.
func sections() []struct{ Path, Name string } {
	return []struct{ Path, Name string }{
		{"", "Overview"},
		{"jobs", "Jobs"},
		{"flows", "Flows"},
		{"schedules", "Schedules"},
		{"nodes", "Nodes and GPUs"},
		{"pools", "Pools"},
		{"queues", "Queues"},
		{"users", "Users"},
		{"limits", "Limits"},
		{"notifications", "Notifications"},
	}
}
