// SPDX-License-Identifier: Apache-2.0

package limit

import "strings"

// recentHosts is a recentMap that serves as a set of hosts.
type recentHosts struct{ hosts recentMap[bool] }

func (r *recentHosts) add(host string) { r.hosts.put(hashText(strings.ToLower(host)), true) }

func (r *recentHosts) has(host string) bool { return r.hosts.get(hashText(strings.ToLower(host))) }
