// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package doctor

func (r *Report) checkSystem() {
	r.ok("kernel", "", "tasks are not isolated from each other on this system")
}
